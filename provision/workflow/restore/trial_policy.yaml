# What a trial restore adds to the backup. These are stored objects, so they have what an API server would fill in.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: trial.ha-install.io, uid: 5b0f6d0e-0000-4000-8000-000000000001, generation: 1}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables:
  - {name: labels, expression: "object.metadata.?labels.orValue({})"}
  # kube-system also has what acts on the outside, such as DNS and storage controllers. So the namespace is not enough.
  - name: system
    expression: >-
      request.namespace == "kube-flannel" || request.namespace.startsWith("ha-install-") || request.namespace == "kube-system" && (
      variables.labels[?"k8s-app"].orValue("") in ["kube-dns", "kube-proxy", "kube-router-firewall"] ||
      variables.labels[?"app.kubernetes.io/part-of"].orValue("") == "cilium")
  validations:
  - reason: Forbidden
    expression: >-
      variables.system || has(request.dryRun) && request.dryRun ||
      "kubernetes.io/config.mirror" in object.metadata.?annotations.orValue({})
    messageExpression: >-
      "this cluster is a trial restore. To let these pods start: kubectl label namespace " + request.namespace + " ha-install.io/trial=run"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: trial.ha-install.io, uid: 5b0f6d0e-0000-4000-8000-000000000002, generation: 1}
spec:
  policyName: trial.ha-install.io
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions: [{key: ha-install.io/trial, operator: NotIn, values: [run]}]
