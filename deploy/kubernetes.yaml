# Starts three Pawl servers that use the same store. First create the secret `pawl`: see docs/deploy/server.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pawl
  labels: { app: pawl }
spec:
  replicas: 3
  selector:
    matchLabels: { app: pawl }
  template:
    metadata:
      labels: { app: pawl }
    spec:
      automountServiceAccountToken: false
      # Otherwise Kubernetes sets PAWL_PORT to the address of the service, and the server does not start.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: pawl }
      containers:
        - name: pawl
          image: pawl
          args: [serve]
          env:
            - name: PAWL_DB
              valueFrom:
                secretKeyRef: { name: pawl, key: db }
            - name: PAWL_AUTH
              value: /etc/pawl/auth.json
          ports:
            - { name: http, containerPort: 7295 }
          # If the store is down, only the readiness probe fails. So Kubernetes does not restart the servers.
          # A server that starts opens its port after its first attempt to reach the store, which can take some seconds.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 3
          lifecycle:
            # The server waits 3 s before it stops. In this time, Kubernetes stops sending new clients to the server.
            preStop:
              exec: { command: [sleep, "3"] }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: auth, mountPath: /etc/pawl, readOnly: true }
      volumes:
        - name: auth
          secret:
            secretName: pawl
            items:
              - { key: auth.json, path: auth.json }
---
apiVersion: v1
kind: Service
metadata:
  name: pawl
  labels: { app: pawl }
spec:
  selector: { app: pawl }
  ports:
    - { name: http, port: 7295, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pawl
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: pawl }
