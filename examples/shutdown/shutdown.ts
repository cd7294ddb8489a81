// For build scripts that copy this file. In your own code, import "ipc-mutex/shutdown".
export { allServersCloser, onShutdown, serverCloser } from "ipc-mutex/shutdown"
