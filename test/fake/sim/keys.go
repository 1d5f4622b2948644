package sim

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/templates"
)

// installKey is the name of the key that encrypts a new cluster's Secrets.
const installKey = "key1"

var keyEntry = regexp.MustCompile(`name: (\S+).*\n +secret: (\S+)`)

// EncryptionKeys returns the names and the secrets in a master's file. The first key encrypts.
func (h *Host) EncryptionKeys() (names, secrets []string) {
	for _, found := range keyEntry.FindAllStringSubmatch(string(h.Files[templates.EncryptionConfigPath].Content), -1) {
		names, secrets = append(names, found[1]), append(secrets, found[2])
	}
	return names, secrets
}

// EncryptedWith names the key of a Secret, "namespace/name". One that no API server wrote has the install's.
func (w *World) EncryptedWith(secret string) string {
	return cmp.Or(w.etcd.encryptedWith[secret], installKey)
}

// serveAPI passes a request on, and notes which key has encrypted the Secrets that it stores.
func (h *Host) serveAPI(w http.ResponseWriter, r *http.Request) {
	keys, _ := h.EncryptionKeys()
	if r.Method == http.MethodGet || !strings.Contains(r.URL.Path, "/secrets") || len(keys) == 0 || keys[0] == installKey {
		h.w.API.ServeHTTP(w, r)
		return
	}
	before := h.w.secretVersions()
	h.w.API.ServeHTTP(w, r)
	for name, version := range h.w.secretVersions() {
		if version != before[name] {
			if h.w.etcd.encryptedWith == nil {
				h.w.etcd.encryptedWith = map[string]string{}
			}
			h.w.etcd.encryptedWith[name] = keys[0]
		}
	}
}

func (w *World) secretVersions() map[string]string {
	all := map[string]string{}
	for _, name := range w.API.Names("secrets") {
		namespace, own, _ := strings.Cut(name, "/")
		all[name] = fmt.Sprint(w.API.Peek("secrets", namespace, own)["metadata"].(map[string]any)["resourceVersion"])
	}
	return all
}

// secretsBetween returns the Secrets in a range of etcd's keys, with their values.
func (h *Host) secretsBetween(ctx context.Context, from, to []byte) (all []*mvccpb.KeyValue) {
	if len(to) == 0 && !bytes.Contains(from, []byte("/secrets/")) { // a probe
		return nil
	}
	if len(to) == 0 {
		to = append(slices.Clone(from), 0)
	}
	for _, name := range h.w.API.Names("secrets") {
		key := []byte(cmp.Or(h.flagOf("kube-apiserver", "--etcd-prefix="), "/registry") + "/secrets/" + name)
		if bytes.Compare(from, key) <= 0 && bytes.Compare(key, to) < 0 {
			all = append(all, &mvccpb.KeyValue{Key: key, Value: h.w.sealed(ctx, name)})
		}
	}
	return all
}

// Txn knows comparisons of the values in a range, which fail for an empty one, and a count in their place.
func (s *etcdServer) Txn(ctx context.Context, q *pb.TxnRequest) (r *pb.TxnResponse, err error) {
	err = s.with(ctx, "compare", false, true, func(head *pb.ResponseHeader, _ *member) error {
		r = &pb.TxnResponse{Header: head, Succeeded: true}
		for _, c := range q.Compare {
			want := map[pb.Compare_CompareResult]int{pb.Compare_GREATER: 1, pb.Compare_LESS: -1}[c.Result]
			found := s.h.secretsBetween(ctx, c.Key, c.RangeEnd)
			if len(found) == 0 || slices.ContainsFunc(found, func(kv *mvccpb.KeyValue) bool { return bytes.Compare(kv.Value, c.GetValue()) != want }) {
				r.Succeeded = false
			}
		}
		for _, op := range q.Failure {
			if get := op.GetRequestRange(); !r.Succeeded {
				count := &pb.RangeResponse{Count: int64(len(s.h.secretsBetween(ctx, get.GetKey(), get.GetRangeEnd())))}
				r.Responses = append(r.Responses, &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: count}})
			}
		}
		return nil
	})
	return r, err
}

// KeyID is what the tokens of a key carry as "kid".
func KeyID(public crypto.PublicKey) string {
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		panic(err)
	}
	sum := sha256.Sum256(der)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// Signer returns the ID of the key with which a master signs tokens.
func (h *Host) Signer() string {
	key, err := keyutil.ParsePrivateKeyPEM(h.Files[pkiDir+"/sa.key"].Content)
	if err != nil {
		return ""
	}
	return KeyID(key.(crypto.Signer).Public())
}

// Token looks like one that the key has signed.
func Token(keyID string) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"alg":"RS256","kid":%q}`, keyID)) + ".claims.signature"
}

// renewTokens does what a kubelet does when it starts.
func (h *Host) renewTokens() {
	for _, file := range h.under("/var/lib/kubelet/pods") {
		if up := h.w.up(); strings.HasSuffix(file, "/token") && len(up) > 0 {
			h.Put(file, 0o600, Token(up[0].Signer()))
		}
	}
}

// tokenHeaders simulates rotate.TokenHeaders.
func (h *Host) tokenHeaders(files []string) (out []byte) {
	for i, file := range files {
		if header, _, _ := strings.Cut(string(h.Files[file].Content), "."); header != "" {
			out = fmt.Appendf(out, "%d %s\n", i+1, header)
		}
	}
	return out
}

// Still returns the state as a world that may only be read. Unlike in World, no step goes on meanwhile.
func (s *State) Still() *World { return &World{hosts: s.hosts, etcd: s.etcd, API: s.api} }
