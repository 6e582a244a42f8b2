# Three nodes behind a load balancer (docs/install/containers.md). They need a PostgreSQL and the Secret `meerkat`.
# Set the image, MEERKAT_DOMAIN and MEERKAT_DB_HOST.
apiVersion: v1
kind: ConfigMap
metadata: { name: meerkat }
data:
  site.yml: |
    log: { format: json }
---
# Nodes find each other by this name, also before they are ready.
apiVersion: v1
kind: Service
metadata: { name: meerkat-nodes }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: meerkat }
  ports:
    - { name: cluster, port: 5290, targetPort: cluster }
---
apiVersion: v1
kind: Service
metadata: { name: meerkat }
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local          # limits and bans need the clients' own addresses
  selector: { app: meerkat }
  ports:
    - { name: https, port: 443, targetPort: https }
    - { name: c2s, port: 5222, targetPort: c2s }
    - { name: c2s-tls, port: 5223, targetPort: c2s-tls }
    - { name: s2s, port: 5269, targetPort: s2s }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: meerkat }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: meerkat }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: meerkat }
spec:
  serviceName: meerkat-nodes
  replicas: 3
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app: meerkat }
  template:
    metadata:
      labels: { app: meerkat }
    spec:
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      enableServiceLinks: false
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
            matchLabels: { app: meerkat }
      containers:
        - name: meerkat
          image: localhost/meerkat
          imagePullPolicy: IfNotPresent
          args: [ serve, --kind, family ]
          env:
            - { name: MEERKAT_DOMAIN, value: example.org }
            - { name: MEERKAT_DB_HOST, value: db.example.org }
            - { name: MEERKAT_SEEDS, value: "meerkat-nodes:5290" }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - { name: MEERKAT_ADDRESS, value: "$(POD_IP):5290" }      # with IPv6: "[$(POD_IP)]:5290"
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
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: probes }
            periodSeconds: 2
            timeoutSeconds: 5           # with the default of 1, a pod on a busy machine is not ready
          lifecycle:
            preStop:
              exec:
                command: [ meerkatctl, cluster, drain, --force ]
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }     # the server keeps within it (docs/install/memory.md)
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
      volumes:
        - { name: run, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        - { name: settings, configMap: { name: meerkat } }
        - { name: secrets, secret: { secretName: meerkat, defaultMode: 288 } }      # 0440
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ ReadWriteOnce ]
        resources:
          requests: { storage: 10Gi }
