{{/* "true" if the chart hosts the console. After --reuse-values, all of `ui` may be missing. */}}
{{- define "zen-fabric.hasUi" -}}
{{- if (.Values.ui).enabled }}{{ include "zen-fabric.checkUi" . }}true{{ end -}}
{{- end }}

{{- define "zen-fabric.checkUi" -}}
{{- $ui := .Values.ui -}}
{{- if not (and (hasKey $ui "replicas") ($ui.login).header $ui.networkPolicy $ui.service) -}}
{{- fail "ui.enabled needs the chart's defaults for `ui`, which are missing: upgrade with --reset-then-reuse-values in place of --reuse-values" -}}
{{- end -}}
{{- if not .Values.teams.enabled -}}
{{- fail "teams.enabled is needed with ui.enabled: the console reads events through the gateways' port for teams" -}}
{{- end -}}
{{- if not $ui.url -}}
{{- fail "ui.url is needed with ui.enabled: the address at which people open the console through your login proxy, such as https://zen.example.com" -}}
{{- end -}}
{{- if eq (urlParse (lower $ui.url)).hostname (urlParse (include "zen-fabric.url" . | lower)).hostname -}}
{{- fail "ui.url has the host to which senders post their events: give the console a host of its own, so that no reply to a sender can use a visitor's login" -}}
{{- end -}}
{{- $meanings := dict
  "issuer" "the claim `iss` of the tokens that your login proxy passes on"
  "audience" "the claim `aud` of the tokens that your login proxy passes on, such as its client id"
  "keysUrl" "the HTTPS URL of the keys (JWKS) that sign your login proxy's tokens" -}}
{{- range $name, $meaning := $meanings -}}
{{- if not (get $ui.login $name) }}{{ fail (printf "ui.login.%s is needed with ui.enabled: %s" $name $meaning) }}{{ end -}}
{{- end -}}
{{- range $name, $members := $ui.groups -}}
{{- if not (or $members.claims $members.people) -}}
{{- fail (printf "ui.groups.%s has no members: give it `claims`, which are groups of your login provider, or `people`" $name) -}}
{{- end -}}
{{- end -}}
{{- include "zen-fabric.checkUiNetwork" . -}}
{{- end }}

{{- define "zen-fabric.checkUiNetwork" -}}
{{- $network := .Values.ui.networkPolicy -}}
{{- if include "zen-fabric.hasPolicies" . -}}
{{- /* A rule without peers would admit everybody. */ -}}
{{- if not $network.from -}}
{{- fail "ui.networkPolicy.from is needed with network policies: the NetworkPolicy peers of your login proxy, such as [{podSelector: {matchLabels: {app: oauth2-proxy}}}]" -}}
{{- end -}}
{{- if not $network.keys -}}
{{- fail "ui.networkPolicy.keys is needed with network policies: egress rules that lead to ui.login.keysUrl, such as [{ports: [{port: 443}]}]" -}}
{{- end -}}
{{- else if and (or $network.from $network.keys) (not (kindIs "bool" .Values.networkPolicy.enabled)) -}}
{{- fail "networkPolicy.apiServer is needed with ui.networkPolicy: without it, the chart installs no network policies. To do without them, remove ui.networkPolicy" -}}
{{- end -}}
{{- end }}

{{/* The groups that the console may impersonate, as a JSON list. It is never empty: in a role, that means all groups. */}}
{{- define "zen-fabric.uiGroups" -}}
{{- $names := list -}}
{{- range $name, $_ := .Values.ui.groups }}{{ $names = append $names (print "zen-fabric:ui:" $name) }}{{ end -}}
{{- if not $names -}}
{{- fail "ui.groups is needed with ui.enabled: who may log in, such as {oncall: {claims: [sre]}}" -}}
{{- end -}}
{{- toJson $names -}}
{{- end }}

{{/* The file that `zen-fabric ui --hosted` reads. */}}
{{- define "zen-fabric.uiSettings" -}}
{{- $ui := .Values.ui -}}
{{- $login := omit $ui.login "caConfigMap" -}}
{{- if $ui.login.caConfigMap }}{{ $_ := set $login "caFile" "/etc/zen-fabric/ui-ca/ca.crt" }}{{ end -}}
{{- $settings := dict
  "url" (trimSuffix "/" $ui.url) "login" $login "groups" $ui.groups "address" .Values.bindAddress
  "logFormat" .Values.log.format "logFilter" .Values.log.filter -}}
{{- with .Values.clusterName }}{{ $_ := set $settings "cluster" . }}{{ end -}}
{{- with $ui.egressProxy }}{{ $_ := set $settings "egressProxy" . }}{{ end -}}
{{- toYaml $settings -}}
{{- end }}

{{/* The variable of admission policies that has the name under which somebody approves or opens a session. */}}
{{- define "zen-fabric.callerVariable" -}}
# The hosted console acts as one user, and names the logged-in person in an extra.
- name: caller
  expression: >-
    request.userInfo.username == 'zen-fabric:ui'
    ? 'ui:' + request.userInfo.extra['zen.watcher.io/person'][0] : request.userInfo.username
{{- end }}
