@rem `npm start` uses the `exec` of a POSIX shell. On Windows, cmd.exe finds this file instead.
@%*
