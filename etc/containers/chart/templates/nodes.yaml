apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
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
      labels:
        {{- include "meerkat.selector" . | nindent 8 }}
      annotations:
        # Changed settings replace the pods, one at a time.
        checksum/settings: {{ include (print .Template.BasePath "/settings.yaml") . | sha256sum | quote }}
    spec:
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        fsGroup: 5222
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
        sysctls:
          - { name: net.ipv4.ip_unprivileged_port_start, value: "443" }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "meerkat.selector" . | nindent 14 }}
      containers:
        - name: meerkat
          image: {{ .Values.image.name | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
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
            failureThreshold: 60        # ten minutes, because the server does not answer during a restore
          readinessProbe:
            httpGet: { path: /ready, port: probes }
            periodSeconds: 2
            timeoutSeconds: 5           # with the default of 1, a pod on a busy machine is not ready
          lifecycle:
            preStop:
              exec:
                command: [ meerkatctl, cluster, drain, --force ]
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ ALL ] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/meerkat }
            - { name: run, mountPath: /run/meerkat }
            - { name: tmp, mountPath: /tmp }
            - { name: settings, mountPath: /etc/meerkat/conf.d, readOnly: true }
            - { name: secrets, mountPath: /etc/meerkat/secrets, readOnly: true }
            {{- range $i, $domain := keys .Values.certificates | sortAlpha }}
            - { name: certificate-{{ $i }}, mountPath: "/etc/meerkat/certs/{{ $domain }}", readOnly: true }
            {{- end }}
            {{- range $i, $name := .Values.extraSecrets }}
            - { name: extra-{{ $i }}, mountPath: "/etc/meerkat/extra/{{ $name }}", readOnly: true }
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
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ ReadWriteOnce ]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size | quote }} }
