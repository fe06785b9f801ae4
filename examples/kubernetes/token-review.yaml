# The connection from kube-apiserver to Writ, for the Kubernetes cluster `demo`.
# kube-apiserver sends its API key only over HTTPS. File names are relative to this file.
apiVersion: v1
kind: Config
current-context: writ
contexts:
  - name: writ
    context: {cluster: writ, user: kube-apiserver}
clusters:
  - name: writ
    cluster:
      server: https://127.0.0.1:7400/v1/kubernetes/demo/token-review
      certificate-authority: writ-ca.pem
users:
  - name: kube-apiserver
    user: {tokenFile: gateway.key}
