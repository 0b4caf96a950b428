/**
 * These packages declare globals, but `src` and `cmd` do not import them. The package build and the full build both
 * start with this file, because the compiler emits every file again if the globals or their order change.
 */
import 'esbuild';
import 'express';
