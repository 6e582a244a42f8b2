{{- if (.Values.ingress).enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
  {{- $tls := dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS" }}
  annotations: {{ include "meerkat.texts" (merge (dict) (.Values.ingress.annotations | default dict) $tls) }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.ingress.tls }}
  tls: {{ toJson . }}
  {{- end }}
  rules:
    {{- range .Values.ingress.hosts | default (list .Values.domain) }}
    - host: {{ quote . }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: {{ $.Release.Name }}, port: { name: https } } }
    {{- end }}
{{- end }}
{{- if (.Values.networkPolicy).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "meerkat.selector" . | nindent 6 }}
  policyTypes: [ Ingress ]
  ingress:
    - ports:
        - { port: 443 }
        - { port: 5222 }
        - { port: 5223 }
        {{- if ne .Values.kind "app" }}
        - { port: 5269 }
        {{- end }}
    - ports: [ { port: 5290 } ]
      from:
        - podSelector:
            matchLabels:
              {{- include "meerkat.selector" . | nindent 14 }}
    - ports: [ { port: 5280 } ]
      from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: meerkat-tools, app.kubernetes.io/instance: {{ .Release.Name | quote }} }
        {{- if .Values.serviceMonitor.enabled }}
        {{- range .Values.networkPolicy.metricsFrom | default (list (dict "namespaceSelector" dict)) }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
    {{- range .Values.networkPolicy.extraIngress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
