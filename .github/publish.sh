#!/usr/bin/env bash
# Publishes the platform packages and the main package:
#   .github/publish.sh --run <id> [options of npm]            what that run of the release workflow has packed; needs gh
#   .github/publish.sh --tarballs <folder> [options of npm]   what `scripts/pack.mjs --release` has put there
#   .github/publish.sh [options of npm]                       packs first, with the binaries in addons/addon-<platform>/
# It leaves out what the registry has, so a second run finishes a publication that broke off.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT

tarballs=$temporary
case "${1:-}" in
    --run)      (cd "$root" && gh run download "$2" --name tarballs --dir "$tarballs"); shift 2 ;;
    --tarballs) tarballs=$(cd "$2" && pwd); shift 2 ;;
    *)          node "$root/scripts/pack.mjs" --release "$tarballs" ;;
esac

# The platform packages come first: the main package must never name one that does not exist.
for tarball in "$tarballs"/platforms/*.tgz "$tarballs"/*.tgz; do
    package=$(tar -xzOf "$tarball" package/package.json | node -p 'const { name, version } = JSON.parse(fs.readFileSync(0)); `${name}@${version}`')
    case "${package##*@}" in *-*) tag=next ;; *) tag=latest ;; esac
    if [ -n "$(npm view "$package" version "$@" 2>/dev/null)" ]; then
        echo "$package is published already"
    elif ! npm publish "$tarball" --access public --tag "$tag" "$@"; then
        echo "$package was not published. Remove the cause, and run this again to publish the rest." >&2
        echo "For a package that is new to the registry, see \"The first release\" in CONTRIBUTING.md." >&2
        exit 1
    fi
done
