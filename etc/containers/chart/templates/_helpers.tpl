{{/* A selector can't be changed, so these labels have no version. */}}
{{- define "meerkat.selector" -}}
app.kubernetes.io/name: meerkat
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "meerkat.clusterSecret" -}}
{{ .Values.clusterSecret | default .Release.Name | quote }}
{{- end }}

{{/* The settings that follow from the values. */}}
{{- define "meerkat.settings" -}}
server: { workers: {{ int .Values.workers }} }
log: { format: json }
limits: { keepalive: {{ .Values.keepalive | quote }} }
storage:
  backends:
    pgsql:
      port: {{ int .Values.database.port }}
      database: {{ .Values.database.name | quote }}
      user: {{ .Values.database.user | quote }}
      {{- if .Values.database.caKey }}
      root_certificate: /etc/meerkat/secrets/db-ca.pem
      {{- end }}
{{- with .Values.certificates }}
domains:
  {{- range $domain, $secret := . }}
  {{ $domain | quote }}: { type: people, certificate: "/etc/meerkat/certs/{{ $domain }}" }
  {{- end }}
{{- end }}
{{- if .Values.s3.url }}
host_types:
  people:
    plugins:
      s3:
        url: {{ .Values.s3.url | quote }}
        region: {{ .Values.s3.region | quote }}
        key: {{ required "s3.url needs s3.key" .Values.s3.key | quote }}
        secret: { file: /etc/meerkat/secrets/s3-secret }
{{- end }}
{{- end }}

{{/* The first rule that matches decides. Sorting does no harm if all do the same, or if their names are numbered. */}}
{{- define "meerkat.checkOrder" -}}
{{- range $key, $value := . }}
{{- if kindIs "map" $value }}
{{- if and (has $key (list "firewall" "push")) (kindIs "map" $value.rules) }}
{{- $actions := list }}
{{- $isNumbered := true }}
{{- range $name, $rule := $value.rules }}
{{- $action := $rule | default dict | dig "action" "" }}
{{- $actions = append $actions (eq $action "limit" | ternary $name $action) }}
{{- $isNumbered = and $isNumbered (regexMatch "^[0-9]" $name) }}
{{- end }}
{{- if and (gt (len (uniq $actions)) 1) (not $isNumbered) }}
{{- fail (printf "Helm would sort the rules of %s by name. Write `settings: |`, so that they keep their order" $key) }}
{{- end }}
{{- end }}
{{- include "meerkat.checkOrder" $value }}
{{- end }}
{{- end }}
{{- end }}
