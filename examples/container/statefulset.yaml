# SPDX-License-Identifier: Apache-2.0
# Three members with TLS, which admit only clients with a certificate. doc/etcd/kubernetes.md creates the Secret raftd-tls and the users.
# Pods in this namespace with the label raftd-client=true reach them at https://raftd-client:2379.
# Set the image to your copy in a registry. Changing replicas does not change the cluster's membership.
apiVersion: v1
kind: Service
metadata:
  name: raftd
spec:
  clusterIP: None
  # A member is ready only with a quorum, so the members must find each other before that.
  publishNotReadyAddresses: true
  selector: {app: raftd}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: v1
kind: Service
metadata:
  name: raftd-client
spec:
  selector: {app: raftd}
  ports:
    - {name: client, port: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: raftd}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftd
spec:
  podSelector:
    matchLabels: {app: raftd}
  ingress:
    - from: [{podSelector: {matchLabels: {app: raftd}}}]
    - from: [{podSelector: {matchLabels: {raftd-client: "true"}}}]
      ports: [{port: 2379}]
    - ports: [{port: 2381}] # metrics and probes, but no keys
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftd
spec:
  serviceName: raftd
  replicas: 3
  podManagementPolicy: Parallel # the first member cannot become ready alone
  selector:
    matchLabels: {app: raftd}
  template:
    metadata:
      labels: {app: raftd}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: raftd}
      containers:
        - name: raftd
          image: localhost/raftfs:latest
          imagePullPolicy: IfNotPresent
          command:
            - raftd
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/raftd/data
            - --listen-client-urls=https://0.0.0.0:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=https://$(POD_NAME).raftd:2379
            - --initial-advertise-peer-urls=https://$(POD_NAME).raftd:2380
            - --initial-cluster=raftd-0=https://raftd-0.raftd:2380,raftd-1=https://raftd-1.raftd:2380,raftd-2=https://raftd-2.raftd:2380
            - --auto-compaction-retention=7d
            - --cert-file=/etc/raftd/member.pem
            - --key-file=/etc/raftd/member.key
            - --trusted-ca-file=/etc/raftd/ca.pem
            - --client-cert-auth
            - --peer-cert-file=/etc/raftd/member.pem
            - --peer-key-file=/etc/raftd/member.key
            - --peer-trusted-ca-file=/etc/raftd/ca.pem
            - --peer-client-cert-auth
            - --peer-cert-allowed-cn=raftd-member
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # For kubectl exec raftd-0 -- raftctl ...
            - {name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:2379"}
            - {name: ETCDCTL_CACERT, value: /etc/raftd/ca.pem}
            - {name: ETCDCTL_CERT, value: /etc/raftd/root.pem}
            - {name: ETCDCTL_KEY, value: /etc/raftd/root.key}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 10
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftd}
            - {name: tls, mountPath: /etc/raftd, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: raftd-tls, defaultMode: 288} # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
