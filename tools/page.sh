#!/usr/bin/env bash
# Checks the format and the types of the console's scripts, of their tests, of benchmarks and of the manual's script, and
# that the vendored Preact is the pinned one.
# With --format, it formats them.
set -euo pipefail
cd "$(dirname "$0")/.."
modules=$(./tools/provide.sh page | cut -d' ' -f2-)/node_modules
web=crates/cli/console/src/web
files=("$web"/*.{js,ts} tests/page/*.mjs benches/*.mjs tools/docs/*.js)
prettier=(node "$modules/prettier/bin/prettier.cjs" --config tools/page/prettier.json --log-level warn)

if [[ ${1:-} == --format ]]; then
    exec "${prettier[@]}" --write "${files[@]}"
fi
"${prettier[@]}" --check "${files[@]}" || {
    echo "tools/page.sh --format formats them" >&2
    exit 1
}
cmp "$modules/preact/dist/preact.mjs" "$web/vendor/preact.js" || {
    echo "$web/vendor/preact.js must be a copy of $modules/preact/dist/preact.mjs" >&2
    exit 1
}

# The packages are in the user's cache, which only a project file can tell the compiler.
project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
cat >"$project/tsconfig.json" <<END
{
  "extends": "$PWD/tools/page/tsconfig.json",
  "compilerOptions": {
    "typeRoots": ["$modules/@types"],
    "paths": {
      "playwright-core": ["$modules/playwright-core/index.d.ts"],
      "preact": ["$modules/preact/src/index.d.ts"]
    }
  }
}
END
node "$modules/typescript/bin/tsc" --project "$project"
