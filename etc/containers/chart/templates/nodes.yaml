apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "meerkat.selector" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # A journal may hold messages that are not delivered yet.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels:
      {{- include "meerkat.selector" . | nindent 6 }}
  template:
    metadata:
      {{- /* Changed settings replace the pods, one at a time. */}}
      {{- $checksum := dict "checksum/settings" (include (print .Template.BasePath "/settings.yaml") . | sha256sum) }}
      {{- include "meerkat.podMetadata" (dict "chart" . "labels" (include "meerkat.labels" .) "annotations" $checksum) | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 120
      {{- include "meerkat.pod" . | nindent 6 }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- else }}
      # The constraints below ignore machines that have no zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "meerkat.selector" . | nindent 20 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- else }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "meerkat.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      containers:
        - name: meerkat
          {{- include "meerkat.container" . | nindent 10 }}
          args: {{ concat (list "serve" "--kind" .Values.kind) .Values.setupOptions | toStrings | toJson }}
          env:
            - { name: MEERKAT_DOMAIN, value: {{ required "set domain, for example to example.org" .Values.domain | quote }} }
            - { name: MEERKAT_DB_HOST, value: {{ required "set database.host" .Values.database.host | quote }} }
            - { name: MEERKAT_DB_SSLMODE, value: {{ .Values.database.sslmode | quote }} }
            - { name: MEERKAT_SEEDS, value: "{{ .Release.Name }}-nodes:5290" }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - { name: MEERKAT_ADDRESS, value: "{{ ternary "[$(POD_IP)]" "$(POD_IP)" .Values.ipv6 }}:5290" }
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: https, containerPort: 443 }
            - { name: c2s, containerPort: 5222 }
            - { name: c2s-tls, containerPort: 5223 }
            - { name: s2s, containerPort: 5269 }
            - { name: probes, containerPort: 5280 }
            - { name: cluster, containerPort: 5290 }
          startupProbe:
            httpGet: { path: /health, port: probes }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /health, port: probes }
            timeoutSeconds: 5
            failureThreshold: 60        # ten minutes
          readinessProbe:
            httpGet: { path: /ready, port: probes }
            periodSeconds: 2
            timeoutSeconds: 5           # with the default of 1, a pod on a busy machine is not ready
          lifecycle:
            preStop:
              exec:
                command: [ meerkatctl, cluster, drain, --force ]
          resources: {{ include "meerkat.resources" . }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/meerkat }
            {{- if (.Values.backup).enabled }}
            - { name: data, subPath: run, mountPath: /run/meerkat }     # where the job finds the control socket
            {{- else }}
            - { name: run, mountPath: /run/meerkat }
            {{- end }}
            - { name: tmp, mountPath: /tmp }
            - { name: settings, mountPath: /etc/meerkat/conf.d, readOnly: true }
            - { name: secrets, mountPath: /etc/meerkat/secrets, readOnly: true }
            {{- range $i, $domain := keys .Values.certificates | sortAlpha }}
            - { name: certificate-{{ $i }}, mountPath: "/etc/meerkat/certs/{{ $domain }}", readOnly: true }
            {{- end }}
            {{- range $i, $name := .Values.extraSecrets }}
            - { name: extra-{{ $i }}, mountPath: "/etc/meerkat/extra/{{ $name }}", readOnly: true }
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: run, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        - { name: settings, configMap: { name: {{ .Release.Name }} } }
        - name: secrets
          projected:
            defaultMode: 288            # 0440
            sources:
              - secret:
                  name: {{ include "meerkat.clusterSecret" . }}
                  items:
                    - { key: ca.pem, path: ca.pem }
                    - { key: ca.key, path: ca.key }
                    - { key: cluster-secret, path: cluster-secret }
              - secret:
                  name: {{ .Values.database.secret | default (include "meerkat.clusterSecret" .) }}
                  items:
                    - { key: {{ .Values.database.passwordKey | quote }}, path: db-password }
                    {{- with .Values.database.caKey }}
                    - { key: {{ quote . }}, path: db-ca.pem }
                    {{- end }}
              - secret:
                  name: {{ .Values.loginSecret | default (include "meerkat.clusterSecret" .) }}
                  optional: true
                  items:
                    - { key: ldap-password, path: ldap-password }
                    - { key: oidc-secret, path: oidc-secret }
              {{- if .Values.s3.url }}
              - secret:
                  name: {{ required "s3.url needs s3.secret" .Values.s3.secret | quote }}
                  items:
                    - { key: {{ .Values.s3.secretKey | quote }}, path: s3-secret }
              {{- end }}
        {{- range $i, $domain := keys .Values.certificates | sortAlpha }}
        - name: certificate-{{ $i }}
          secret: { secretName: {{ get $.Values.certificates $domain | quote }}, defaultMode: 288 }
        {{- end }}
        {{- range $i, $name := .Values.extraSecrets }}
        - name: extra-{{ $i }}
          secret: { secretName: {{ quote $name }}, defaultMode: 288 }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ ReadWriteOnce ]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size | quote }} }
