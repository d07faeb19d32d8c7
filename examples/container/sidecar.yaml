# SPDX-License-Identifier: Apache-2.0
# nginx with the files that are published at /web. An init container fetches them before nginx starts, and a sidecar keeps them current.
# doc/etcd/kubernetes.md creates the user web and the Secret web-tls. Set the image to your copy in a registry.
apiVersion: v1
kind: Pod
metadata:
  name: web
  labels: {raftd-client: "true"}
spec:
  automountServiceAccountToken: false
  shareProcessNamespace: true # the sidecar signals nginx, which runs as the same user
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    seccompProfile: {type: RuntimeDefault}
  initContainers:
    - name: fetch
      image: localhost/raftfs:latest
      imagePullPolicy: IfNotPresent
      command: [raftctl, sync, /web, /config/web, --once]
      env: &connection
        - {name: ETCDCTL_ENDPOINTS, value: "https://raftd-client:2379"}
        - {name: ETCDCTL_CACERT, value: /tls/ca.pem}
        - {name: ETCDCTL_CERT, value: /tls/web.pem}
        - {name: ETCDCTL_KEY, value: /tls/web.key}
      securityContext: &restricted
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts: &volumes
        - {name: config, mountPath: /config} # the parent, because sync replaces /config/web
        - {name: tls, mountPath: /tls, readOnly: true}
  containers:
    - name: nginx
      image: docker.io/library/nginx:stable
      imagePullPolicy: IfNotPresent
      command: [nginx, -e, stderr, -c, /config/web/nginx.conf, -g, "daemon off; pid /config/nginx.pid;"]
      ports:
        - {name: http, containerPort: 8080}
      securityContext: *restricted
      volumeMounts:
        - {name: config, mountPath: /config}
        - {name: cache, mountPath: /var/cache/nginx}
    - name: sync
      image: localhost/raftfs:latest
      imagePullPolicy: IfNotPresent
      command:
        - raftctl
        - sync
        - /web
        - /config/web
        - --ephemeral # a deleted pod leaves the list of hosts
        - --reload=if [ -e /config/nginx.pid ]; then xargs kill -HUP </config/nginx.pid; fi
      env: *connection
      securityContext: *restricted
      volumeMounts: *volumes
  volumes:
    - {name: config, emptyDir: {}}
    - {name: cache, emptyDir: {}}
    - name: tls
      secret: {secretName: web-tls, defaultMode: 288} # 0440
