# Nodes find each other by this name, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "meerkat.selector" . | nindent 4 }}
  ports:
    - { name: cluster, port: 5290, targetPort: cluster }
    - { name: probes, port: 5280, targetPort: probes }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
  annotations: {{ include "meerkat.texts" .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: Local          # limits and bans need the clients' own addresses
  {{- end }}
  {{- with .Values.service.loadBalancerIP }}
  loadBalancerIP: {{ quote . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if eq (toString .Values.service.sessionAffinity) "ClientIP" }}
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP: { timeoutSeconds: 86400 } # the longest; a phone may go for hours without a new connection
  {{- end }}
  selector:
    {{- include "meerkat.selector" . | nindent 4 }}
  ports:
    - { name: https, port: 443, targetPort: https }
    - { name: c2s, port: 5222, targetPort: c2s }
    - { name: c2s-tls, port: 5223, targetPort: c2s-tls }
    {{- if ne .Values.kind "app" }}
    - { name: s2s, port: 5269, targetPort: s2s }
    {{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- merge (dict) .Values.serviceMonitor.labels (include "meerkat.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "meerkat.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - { port: probes, path: /metrics, interval: {{ .Values.serviceMonitor.interval | quote }} }
{{- end }}
