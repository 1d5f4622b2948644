// Command webhook is an admission webhook that admits all objects but those named "forbidden".
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"time"
)

const answer = `{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": {"uid": %q, "allowed": %t}}`

func admit(w http.ResponseWriter, r *http.Request) {
	var review struct{ Request struct{ UID, Name string } }
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, answer, review.Request.UID, review.Request.Name != "forbidden")
}

func main() {
	server := http.Server{Addr: ":8443", Handler: http.HandlerFunc(admit), ReadHeaderTimeout: time.Minute}
	log.Fatal(server.ListenAndServeTLS("/tls/tls.crt", "/tls/tls.key"))
}
