# Each paragraph bundles the program and runs the result. Run only the paragraph of your bundler.

# esbuild. Top-level await needs the format esm.
esbuild main.mjs --bundle --platform=node --format=esm --external:ipc-mutex --outfile=dist/main.mjs
node dist/main.mjs

# esbuild, with CommonJS.
esbuild main.cjs --bundle --platform=node --external:ipc-mutex --outfile=dist/main.cjs
node dist/main.cjs

# esbuild, with the JavaScript of ipc-mutex in the bundle.
esbuild main.cjs --bundle --platform=node --outfile=dist/whole.cjs
node dist/whole.cjs

# The same in the format esm, which then needs require and __filename.
esbuild main.mjs --bundle --platform=node --format=esm --outfile=dist/whole.mjs --banner:js='import { createRequire } from "node:module"; const __filename = import.meta.filename ?? new URL(import.meta.url).pathname, require = createRequire(import.meta.url);'
node dist/whole.mjs

# webpack.
webpack --config webpack.config.cjs
node dist/main.cjs

# Rollup.
rollup --config rollup.config.mjs
node dist/main.mjs

# Vite. If your package.json has "type": "module", the output is dist/main.js.
vite build
node dist/main.mjs

# Bun.
bun build main.mjs --target=bun --external ipc-mutex --outfile=dist/bun.mjs
bun dist/bun.mjs
