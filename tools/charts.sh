#!/usr/bin/env bash
# Writes what others can read or apply without Helm, and what comes from crds/:
#
#   charts/zen-fabric-crds/templates/   the CRDs, which neither Helm nor Argo CD deletes
#   deploy/rbac/, deploy/admission/     rendered copies of the chart's templates, for the namespace zen-system
#
#   tools/charts.sh [DIR]   writes below DIR; default: this repository. Needs Helm (`make tools`).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
out=${1:-$root}
helm=$("$root/tools/provide.sh" --find helm)
helm=${helm#helm }

definitions=$out/charts/zen-fabric-crds/templates
mkdir -p "$definitions" "$out/deploy/rbac" "$out/deploy/admission"
rm -f "$definitions"/*.yaml
for file in "$root"/crds/*.yaml; do
    # Two braces in a description would be read as a template.
    awk 'NR == 1 { print "# Made from crds/ by `make charts`; do not edit."; next }
        { gsub(/{{/, "{{ \"{{\" }}"); print }
        /^metadata:$/ { print "  annotations:\n    helm.sh/resource-policy: keep\n    argocd.argoproj.io/sync-options: Prune=false,Delete=false" }' \
        "$file" >"$definitions/${file##*/}"
done

# Labels of a release would claim that Helm looks after the objects. Those that Kubernetes itself reads stay.
copy() { # template file [further flags of Helm]
    {
        printf '# Made from charts/zen-fabric/templates/%s by `make charts`; do not edit.\n' "$1"
        "$helm" template zen-fabric "$root/charts/zen-fabric" --namespace zen-system --set drill.enabled=true --set remediation.enabled=true \
            --set teams.enabled=true --set-json 'teams.subjects=[{"kind": "Group", "name": "developers"}]' \
            --set "gateway.secretNamespaces={team-a}" --set gateway.persistence.onlyCopy=true --show-only "templates/$1" "${@:3}" |
            awk 'NR == 1 && /^---$/ { next }
                /^# Source: / { next }
                /^  labels:$/ { labels = $0; next }
                labels && /^    / { if (/aggregate-to-/) print labels "\n" $0; next }
                { labels = ""; print }'
    } >"$out/deploy/$2"
}

copy core/rbac.yaml rbac/core.yaml
copy gateway/rbac.yaml rbac/gateway.yaml
copy users.yaml rbac/users.yaml
copy drill/rbac.yaml rbac/drill.yaml
copy core/remediation.yaml rbac/remediation.yaml
copy teams/rbac.yaml rbac/teams.yaml
copy teams/sessions.yaml admission/sessions.yaml
copy core/fence.yaml admission/fence.yaml
copy core/approval.yaml admission/approval.yaml
# Only the group's name shows in the copies. The chart refuses to render them without the other values.
ui='ui={"enabled": true, "url": "https://zen.example.com", "groups": {"oncall": {"claims": ["sre"]}},
    "login": {"issuer": "i", "audience": "a", "keysUrl": "https://login.example.com/keys"}}'
copy ui/rbac.yaml rbac/ui.yaml --set-json "$ui"
copy ui/policy.yaml admission/ui.yaml --set-json "$ui"
# Whoever applies this one names the namespace. Its name differs from the chart's, so that both can be in one.
copy gateway/secrets.yaml secrets
sed -e '/^  namespace: /d' -e 's/-secrets-by-chart$/-secrets/' "$out/deploy/secrets" >"$out/deploy/rbac/secrets.yaml"
rm "$out/deploy/secrets"
