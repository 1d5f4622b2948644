package kubeapi

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
)

// kind describes a resource for discovery.
type kind struct {
	kind, version string
	namespaced    bool
}

// kinds are the resources that the installer and its manifests use.
var kinds = map[string]kind{
	"namespaces":           {"Namespace", "v1", false},
	"nodes":                {"Node", "v1", false},
	"pods":                 {"Pod", "v1", true},
	"secrets":              {"Secret", "v1", true},
	"configmaps":           {"ConfigMap", "v1", true},
	"services":             {"Service", "v1", true},
	"serviceaccounts":      {"ServiceAccount", "v1", true},
	"events":               {"Event", "v1", true},
	"networkpolicies":      {"NetworkPolicy", "networking.k8s.io/v1", true},
	"daemonsets":           {"DaemonSet", "apps/v1", true},
	"deployments":          {"Deployment", "apps/v1", true},
	"leases":               {"Lease", "coordination.k8s.io/v1", true},
	"poddisruptionbudgets": {"PodDisruptionBudget", "policy/v1", true},
	"csinodes":             {"CSINode", "storage.k8s.io/v1", false},
	"volumeattachments":    {"VolumeAttachment", "storage.k8s.io/v1", false},
	"clusterroles":         {"ClusterRole", "rbac.authorization.k8s.io/v1", false},
	"clusterrolebindings":  {"ClusterRoleBinding", "rbac.authorization.k8s.io/v1", false},

	"replicasets":                     {"ReplicaSet", "apps/v1", true},
	"statefulsets":                    {"StatefulSet", "apps/v1", true},
	"resourcequotas":                  {"ResourceQuota", "v1", true},
	"persistentvolumeclaims":          {"PersistentVolumeClaim", "v1", true},
	"persistentvolumes":               {"PersistentVolume", "v1", false},
	"endpointslices":                  {"EndpointSlice", "discovery.k8s.io/v1", true},
	"apiservices":                     {"APIService", "apiregistration.k8s.io/v1", false},
	"mutatingwebhookconfigurations":   {"MutatingWebhookConfiguration", "admissionregistration.k8s.io/v1", false},
	"validatingwebhookconfigurations": {"ValidatingWebhookConfiguration", "admissionregistration.k8s.io/v1", false},
	"storageclasses":                  {"StorageClass", "storage.k8s.io/v1", false},
	"cronjobs":                        {"CronJob", "batch/v1", true},
	"jobs":                            {"Job", "batch/v1", true},
	"customresourcedefinitions":       {"CustomResourceDefinition", "apiextensions.k8s.io/v1", false},
	"horizontalpodautoscalers":        {"HorizontalPodAutoscaler", "autoscaling/v2", true},
	"databases":                       {"Database", "example.com/v1", true}, // a tenant's custom resource
}

// discover answers the discovery paths, in the form that is not aggregated.
func (s *Server) discover(w http.ResponseWriter, path string) bool {
	switch path {
	case "/api":
		reply(w, http.StatusOK, Object{"kind": "APIVersions", "versions": []string{"v1"}})
		return true
	case "/apis":
		var groups []Object
		seen := map[string]bool{}
		for _, k := range kinds {
			group, version, ok := strings.Cut(k.version, "/")
			if !ok || seen[group] {
				continue
			}
			seen[group] = true
			v := Object{"groupVersion": k.version, "version": version}
			groups = append(groups, Object{"name": group, "versions": []Object{v}, "preferredVersion": v})
		}
		reply(w, http.StatusOK, Object{"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
		return true
	}
	group, ok := strings.CutPrefix(path, "/apis/")
	if !ok {
		if group, ok = strings.CutPrefix(path, "/api/"); !ok {
			return false
		}
	}
	var resources []Object
	for name, k := range kinds {
		if k.version == group {
			resources = append(resources, Object{"name": name, "kind": k.kind, "namespaced": k.namespaced, "verbs": []string{"get", "list", "patch", "delete"}})
		}
	}
	if resources == nil {
		return false
	}
	reply(w, http.StatusOK, Object{"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group, "resources": resources})
	return true
}

// field reads a string by its path.
func field(o Object, path string) string {
	var v any = o
	for _, step := range strings.Split(path, ".") {
		m, _ := v.(Object)
		v = m[step]
	}
	text, _ := v.(string)
	return text
}

// plainSecret folds stringData into data, as the API server does.
func plainSecret(o Object) {
	text, _ := o["stringData"].(Object)
	data, _ := o["data"].(Object)
	if data == nil {
		data = Object{}
	}
	for k, v := range text {
		data[k] = base64.StdEncoding.EncodeToString([]byte(v.(string)))
	}
	delete(o, "stringData")
	o["data"] = data
}

func reply(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // a client that went away
}

func status(w http.ResponseWriter, code int, reason, message string) {
	reply(w, code, Object{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason, "message": message})
}
