/**
 * The parts of `node:http` that the server needs. An `import` would load all the module's exports, including WebSockets and `fetch`.
 * Loading those would account for a fifth of a node's startup time.
 */

export const { createServer, ServerResponse, STATUS_CODES } = process.getBuiltinModule('node:http');
