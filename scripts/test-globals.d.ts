/**
 * These packages declare globals, and only the tests import them. The package build and the full build both start with
 * this file, because the compiler emits every file again if the globals or their order change.
 */
import 'esbuild';
import 'express';
