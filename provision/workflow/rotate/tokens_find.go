package rotate

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// TokenHeaders is an awk program. For each readable file among its arguments, it prints the file's
// position and the header of the token in it. The rest of a token never leaves the host.
const TokenHeaders = `BEGIN { RS = "."; for (i = 1; i < ARGC; i++) { if ((getline header < ARGV[i]) > 0) print i, header; close(ARGV[i]) } }`

type tokenHeader struct {
	KeyID string `json:"kid"`
}

// signerOf returns the ID of the key that signed a token, or "" if its header names none.
func signerOf(token string) string {
	encoded, _, _ := strings.Cut(token, ".")
	var header tokenHeader
	if text, err := base64.RawURLEncoding.DecodeString(encoded); err != nil || json.Unmarshal(text, &header) != nil {
		return ""
	}
	return header.KeyID
}

// tokenFile is a token that a kubelet keeps for a pod.
type tokenFile struct {
	pod, path string // the path is below the kubelet's directory
	running   bool   // so the file must exist
}

func tokenFiles(pod corev1.Pod) (files []tokenFile) {
	if pod.DeletionTimestamp != nil || pod.Spec.NodeName == "" || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return nil
	}
	for _, v := range pod.Spec.Volumes {
		if v.Projected == nil {
			continue
		}
		for _, source := range v.Projected.Sources {
			if token := source.ServiceAccountToken; token != nil {
				// The link beside ..data may belong to the pod's user, and then fs.protected_symlinks keeps even root out.
				at := path.Join("pods", string(pod.UID), "volumes/kubernetes.io~projected", v.Name, "..data", token.Path)
				files = append(files, tokenFile{pod.Namespace + "/" + pod.Name, at, pod.Status.Phase == corev1.PodRunning})
			}
		}
	}
	return files
}

// podTokens names the pods whose tokens are not known to be of the new key.
type podTokens struct {
	old    map[string][]string // by node
	unseen []string            // on a Node that the inventory lacks, or in a directory that kubeadm's flags do not name
}

func (t podTokens) oldPods() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(t.old))...))))
}

// judge adds a node's pods. headers is the output of TokenHeaders for its files.
func (t *podTokens) judge(node string, files []tokenFile, headers, keyID string) {
	signers := map[string]string{}
	for line := range strings.Lines(headers) {
		position, header, _ := strings.Cut(strings.TrimSpace(line), " ")
		signers[position] = signerOf(header)
	}
	for i, f := range files {
		switch signer, read := signers[strconv.Itoa(i+1)]; {
		case read && signer != keyID:
			t.old[node] = append(t.old[node], f.pod)
		case !read && f.running:
			t.unseen = append(t.unseen, f.pod)
		}
	}
}

// readPodTokens judges the tokens of all pods.
func (r *keyRotation) readPodTokens(ctx context.Context) (podTokens, error) {
	files := map[string][]tokenFile{}
	err := session.EachPodOf(ctx, r.Session, metav1.NamespaceAll, kube.ScheduledPods, func(pod corev1.Pod) {
		files[pod.Spec.NodeName] = append(files[pod.Spec.NodeName], tokenFiles(pod)...)
	})
	if err != nil {
		return podTokens{}, err
	}
	return r.readTokenFiles(ctx, files)
}

// nodesAtOnce bounds the lists of the pods on single nodes.
const nodesAtOnce = 32

// rereadOldTokens is readPodTokens for the nodes that had old ones. No other can get one.
func (r *keyRotation) rereadOldTokens(ctx context.Context, before podTokens) (podTokens, error) {
	nodes := slices.Sorted(maps.Keys(before.old))
	found, err := parallel.Try(nodesAtOnce, nodes, func(node string) (own []tokenFile, _ error) {
		err := session.EachPodOf(ctx, r.Session, metav1.NamespaceAll, kube.PodsOn(node), func(pod corev1.Pod) { own = append(own, tokenFiles(pod)...) })
		return own, err
	})
	if err != nil {
		return podTokens{}, err
	}
	files := map[string][]tokenFile{}
	for i, node := range nodes {
		files[node] = found[i]
	}
	return r.readTokenFiles(ctx, files)
}

// readTokenFiles takes the files by node.
func (r *keyRotation) readTokenFiles(ctx context.Context, files map[string][]tokenFile) (podTokens, error) {
	found := podTokens{old: map[string][]string{}}
	nodes := slices.DeleteFunc(r.Cluster.Nodes(), func(ih inventory.Host) bool { return len(files[ih.Name]) == 0 })
	headers, err := session.Gather(ctx, r.Session, nodes, func(ctx context.Context, ih inventory.Host, h host.Host) (string, error) {
		root, err := kubeletflags.RootDir(ctx, h, ih)
		if err != nil {
			return "", err
		}
		argv := []string{"awk", TokenHeaders}
		for _, f := range files[ih.Name] {
			argv = append(argv, path.Join(root, f.path))
		}
		out, err := h.Query(ctx, argv...)
		return string(out), err
	})
	for node, own := range files {
		found.judge(node, own, headers[node], r.target().ID)
	}
	found.unseen = slices.Compact(slices.Sorted(slices.Values(found.unseen)))
	return found, err
}

// oldTokenSecrets names the Secrets with a token that works now, and needs an old key. Nothing renews those.
func (r *keyRotation) oldTokenSecrets(ctx context.Context) (names []string, _ error) {
	ofTokens := metav1.ListOptions{FieldSelector: "type=" + string(corev1.SecretTypeServiceAccountToken)}
	secrets, err := session.AskPatiently(ctx, r.Session, "the list of tokens", func(ctx context.Context, client *kube.Client) (*corev1.SecretList, error) {
		return client.CoreV1().Secrets(metav1.NamespaceAll).List(ctx, ofTokens)
	})
	if err != nil {
		return nil, err
	}
	for _, s := range secrets.Items {
		token := string(s.Data[corev1.ServiceAccountTokenKey])
		signer := signerOf(token)
		works := signer == "" || slices.ContainsFunc(r.masters, func(m keyHolder) bool { return m.ring.Names(signer) })
		if token != "" && works && signer != r.target().ID {
			names = append(names, s.Namespace+"/"+s.Name)
		}
	}
	return names, nil
}

// oldTokenHolders has a line for each kind of holder that we can see, with its remedy.
func (r *keyRotation) oldTokenHolders(ctx context.Context) (lines []string, _ error) {
	pods, err := r.readPodTokens(ctx)
	if err != nil {
		return nil, err
	}
	secrets, err := r.oldTokenSecrets(ctx)
	if len(pods.old) > 0 {
		lines = append(lines, "renew the tokens of these pods, with "+r.beginCommand+": "+firstFew(pods.oldPods(), ", "))
	}
	if len(pods.unseen) > 0 {
		lines = append(lines, "restart the kubelets of these pods, or wait a day, because ha-install cannot read their tokens: "+firstFew(pods.unseen, ", "))
	}
	if len(secrets) > 0 {
		lines = append(lines, `renew the tokens in these Secrets, with kubectl -n NAMESPACE patch secret NAME -p '{"data":{"token":null}}', and give them to their clients: `+firstFew(secrets, ", "))
	}
	return lines, err
}
