package kubeapi

import (
	"fmt"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// refusesType answers a Secret whose stringData has something else than a text. Like the API server, it quotes the value.
func refusesType(w http.ResponseWriter, at key, o Object) bool {
	texts, _ := o["stringData"].(Object)
	for name, value := range texts {
		if _, isText := value.(string); isText || at.resource != "secrets" {
			continue
		}
		reply(w, http.StatusInternalServerError, metav1.Status{
			TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Code: http.StatusInternalServerError,
			Message: fmt.Sprintf("failed to create typed patch object (%s/%s; /v1, Kind=Secret): .stringData.%s: expected string, got &value.valueUnstructured{Value:%v}",
				at.namespace, at.name, name, value),
		})
		return true
	}
	return false
}
