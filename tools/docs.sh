#!/usr/bin/env bash
# Builds the pages that docs/SUMMARY.md lists as a site in target/docs, and fails if one of its links leads nowhere.
#
# A page has the same path on the site as in the repository, so links between pages work in both. Links to other files,
# such as examples, lead to $SOURCE_URL/PATH. Without that variable they lead to the files of this checkout.
set -euo pipefail
cd "$(dirname "$0")/.."
export LC_ALL=C

source_url=${SOURCE_URL:-file://${PWD// /%20}}
site=$PWD/target/docs
book=$(mktemp -d)
trap 'rm -rf "$book"' EXIT

die() {
    printf 'tools/docs.sh: %s\n' "$*" >&2
    exit 1
}

# Prints the files that a Markdown page links to, as it spells them, without URLs and anchors.
links_of() { # page
    sed '/^ *```/,/^ *```/d; s/`[^`]*`//g' "$1" | { grep -oP '\]\(\K[^)#: ]+(?=[)#])' || true; } | sort -u
}

# Reads paths that are relative to a file, and prints them relative to the current folder.
resolve() { # file
    sed "s|^|$(dirname "$1")/|" | xargs -r -d '\n' realpath --no-symlinks --canonicalize-missing --relative-to=.
}

# In a page's copy, changes the links to files that the repository has and the site doesn't.
redirect_links() { # page
    local link path script=''
    while IFS=$'\t' read -r link path; do
        [[ -e $path && ! -f $book/src/$path ]] || continue
        script+="s|](${link//./\\.}\([)#]\)|]($source_url/$path\1|g;"
    done < <(paste <(links_of "$1") <(links_of "$1" | resolve "$1"))
    sed -i "$script" "$book/src/$1"
}

# Prints the links of the site in the current folder that lead to no file, or to no element of it.
broken_links() {
    local page
    { find . -type f && grep -roP --include='*.html' ' id="\K[^"]+' . | sed 's/:/#/'; } | cut -c3- >"$book/targets"
    # 404.html is shown at any path, so its links begin at the site's root.
    find . -name '*.html' ! -name 404.html -printf '%P\n' | while read -r page; do
        grep -oP '<[^>]* (href|src)="\K[^":]+(?=")' "$page" | sed "s|^#|${page##*/}#|" | resolve "$page" |
            { grep -vxFf "$book/targets" || true; } | sed "s|^|$page: |"
    done
}

# Reads paths of pages, and prints them with their titles as entries of the table of contents.
entries() { # indentation
    local page title
    while read -r page; do
        read -r _ title <"$page"
        printf '%s- [%s](%s)\n' "$1" "$title" "$page"
    done
}

# Prints the site's table of contents. mdBook builds only what it lists, so it has more pages than docs/SUMMARY.md.
summary() {
    sed 's|](|](docs/|; s|](docs/\.\./|](|' docs/SUMMARY.md
    # The last entry of that file is the list of decisions, so they are folded below it.
    printf '%s\n' docs/dev/adr/[0-9]*.md | entries '    '
    echo '- [All pages](docs/SUMMARY.md)'
}

mdbook=$(./tools/provide.sh mdbook | cut -d' ' -f2-)
mermaid=$(./tools/provide.sh mermaid | cut -d' ' -f2-)/node_modules/@mermaid-js/tiny

cp tools/docs/* "$book"
mkdir -p "$book/src/mermaid"
cp -R "$mermaid"/{dist/mermaid.tiny.js,LICENSE,THIRD_PARTY_NOTICES} "$book/src/mermaid"
summary >"$book/src/SUMMARY.md"
mapfile -t pages < <(links_of "$book/src/SUMMARY.md")
find docs \( -name '*.png' -o -name '*.svg' \) -exec cp --parents --target-directory="$book/src" {} +
cp --parents "${pages[@]}" "$book/src"
for page in "${pages[@]}"; do
    redirect_links "$page"
done

# mdBook only warns of text that it takes for an HTML tag, and leaves that text out.
warnings=$(MDBOOK_LOG=warn "$mdbook" build "$book" --dest-dir "$site" 2>&1) || die "$warnings"
[[ -z $warnings ]] || die "$warnings"
broken=$(cd "$site" && broken_links)
[[ -z $broken ]] || die "these links of the site lead nowhere:"$'\n'"$broken"
echo "Open $site/index.html in a browser."
