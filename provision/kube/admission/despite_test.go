package admission

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/paging"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

const validating = "validatingwebhookconfigurations"

// guarded is a cordoned Node whose updates two dead webhooks guard, and a third webhook for pods.
type guarded struct {
	api    *kubeapi.Server
	client *kube.Client
}

func newGuarded() guarded {
	api := kubeapi.New()
	api.Set("nodes", "", "w-1", corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{kube.CordonedBy: "shutdown"}}, Spec: corev1.NodeSpec{Unschedulable: true},
	})
	for name, resource := range map[string]string{"first": "nodes", "second": "nodes", "other": "pods"} {
		api.Set(validating, "", name, admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
			Name: name + ".example.com", Rules: rule(admissionv1.Update, "", resource), MatchConditions: []admissionv1.MatchCondition{{Name: "the-users-own"}},
			ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "policy", Name: name}},
		}}})
	}
	return guarded{api, &kube.Client{Interface: api.Clientset()}}
}

func (g guarded) webhooks(names ...string) (text string) {
	for _, name := range names {
		text += fmt.Sprint(g.api.Get(validating, "", name)["webhooks"])
	}
	return text
}

func (g guarded) uncordon(ctx context.Context) error {
	_, err := g.client.Uncordon(ctx, "w-1", "shutdown")
	return err
}

func TestAWriteBypassesOnlyTheWebhooksThatRejectIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded()
		before, other := g.webhooks("first", "second"), g.webhooks("other")
		if g.uncordon(t.Context()) == nil {
			t.Fatal("the webhooks reject nothing")
		}
		err := DespiteDeadWebhooks(t.Context(), g.client, func(ctx context.Context) error {
			if now := g.webhooks("other"); now != other {
				t.Errorf("the webhook for pods is %s", now)
			}
			return g.uncordon(ctx)
		})
		if _, cordoned, _ := g.client.Cordoned(t.Context(), "w-1"); err != nil || cordoned {
			t.Errorf("cordoned: %v, error: %v", cordoned, err)
		}
		if now := g.webhooks("first", "second"); now != before {
			t.Errorf("afterwards the webhooks are %s", now)
		}
	})
}

// hanging is an API server whose webhook "first" hangs for as long as a webhook may, although its Service lists a pod.
type hanging struct {
	guarded
	next http.RoundTripper
}

func (h hanging) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet || !strings.Contains(r.URL.Path, "/nodes/") || strings.Contains(h.webhooks("first"), forRepair) {
		return h.next.RoundTrip(r)
	}
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case <-time.After(longestCall):
	}
	answer := httptest.NewRecorder()
	http.Error(answer, `failed calling webhook "first.example.com": context deadline exceeded`, http.StatusInternalServerError)
	return answer.Result(), nil
}

func TestAWebhookThatHangsIsBypassedAlthoughItsServiceListsAPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded()
		for _, name := range []string{"first", "second", "other"} {
			g.api.Set("services", "policy", name, corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName}})
		}
		config := g.api.Config()
		config.Transport, config.Timeout = hanging{g, config.Transport}, 10*time.Second
		paging.Enable(config)
		g.client = &kube.Client{Interface: kubernetes.NewForConfigOrDie(config)}
		err := DespiteDeadWebhooks(t.Context(), g.client, g.uncordon)
		if _, cordoned, _ := g.client.Cordoned(t.Context(), "w-1"); err != nil || cordoned {
			t.Errorf("cordoned: %v, error: %v", cordoned, err)
		}
	})
}

func TestAWriteThatFailsLeavesNoBypass(t *testing.T) {
	for name, row := range map[string]struct {
		err      error
		bypassed bool
	}{
		"a webhook denies it":      {errors.New(`admission webhook "first.example.com" denied the request`), false},
		"the bypass does not help": {errors.New(`failed calling webhook "first.example.com": no route`), true},
		"a dead webhook hangs":     {context.DeadlineExceeded, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, bypassed := newGuarded(), false
			before := g.webhooks("first")
			err := DespiteDeadWebhooks(t.Context(), g.client, func(context.Context) error {
				bypassed = bypassed || g.webhooks("first") != before
				return row.err
			})
			if !errors.Is(err, row.err) || bypassed != row.bypassed || g.webhooks("first") != before {
				t.Errorf("%s: %v; bypassed: %v; afterwards %s", name, err, bypassed, g.webhooks("first"))
			}
		})
	}
}

func TestTheNextWriteEndsTheBypassOfAKilledRunButNotThatOfARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ctx := newGuarded(), t.Context()
		if err := errors.Join(writeBypassing(ctx, g.client, g.uncordon), BypassAll(ctx, g.client, nil)); err != nil {
			t.Fatal(err)
		}
		if left, err := BypassLeft(ctx, g.client); !left {
			t.Errorf("the bypass is not seen: %v", err)
		}
		err := DespiteDeadWebhooks(ctx, g.client, g.uncordon)
		if now := g.webhooks("first", "second"); err != nil || strings.Contains(now, forRepair) || !strings.Contains(now, forRestore) {
			t.Errorf("%v; the webhooks are %s", err, now)
		}
	})
}

func TestABypassStaysUntilTheNodeControllerHasRemovedItsTaint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded()
		if err := writeBypassing(t.Context(), g.client, g.uncordon); err != nil {
			t.Fatal(err)
		}
		g.api.Set("nodes", "", "w-1", corev1.Node{Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: corev1.TaintNodeUnschedulable}}}})
		controller := make(chan error, 1)
		time.AfterFunc(5*time.Second, func() {
			_, err := g.client.CoreV1().Nodes().Update(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "w-1"}}, metav1.UpdateOptions{})
			controller <- err
		})
		if err := errors.Join(EndBypass(t.Context(), g.client), <-controller); err != nil {
			t.Error(err)
		}
	})
}
