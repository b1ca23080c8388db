# The agent on each machine of a Kubernetes cluster. It patches the programs of all containers there.
# The machines need /etc/suture with agent.toml, the bundles, and the trust directory. The namespace has to allow privileged pods.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: suture-agent
  namespace: suture
spec:
  selector:
    matchLabels: { app: suture-agent }
  template:
    metadata:
      labels: { app: suture-agent }
      annotations:
        container.apparmor.security.beta.kubernetes.io/agent: unconfined
    spec:
      hostPID: true
      # The kernel sends exec events only to the host's network namespace.
      hostNetwork: true
      automountServiceAccountToken: false
      tolerations: [{ operator: Exists }]
      containers:
        - name: agent
          image: suture:0.4.0
          securityContext:
            runAsUser: 0
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
              add: [SYS_PTRACE, DAC_OVERRIDE, CHECKPOINT_RESTORE, SYS_ADMIN, NET_ADMIN, SYS_NICE, SETUID, SETGID]
            # The kernel shows the seccomp filters of other programs only to those who have none.
            seccompProfile: { type: Unconfined }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
          volumeMounts:
            - { name: settings, mountPath: /etc/suture, readOnly: true }
            - { name: state, mountPath: /var/lib/suture }
            - { name: journals, mountPath: /run/suture }
            - { name: certificates, mountPath: /etc/ssl/certs, readOnly: true }
            - { name: temporary, mountPath: /tmp }
      volumes:
        - { name: certificates, hostPath: { path: /etc/ssl/certs } }
        - { name: temporary, emptyDir: {} }
        - { name: settings, hostPath: { path: /etc/suture, type: Directory } }
        - { name: state, hostPath: { path: /var/lib/suture, type: DirectoryOrCreate } }
        - { name: journals, hostPath: { path: /run/suture, type: DirectoryOrCreate } }
