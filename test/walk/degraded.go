package walk

import (
	"regexp"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// degradations leave every component healthy by its own account. Each begins on a cluster that passes, and then meets
// whatever the walk does next.
var degradations = []string{"lost key", "restored alone", "other token key", "webhook hangs"}

// whenWhole makes a move only on three or more masters that pass, so that a majority can tell which of them is odd.
func whenWhole(degrade func(o *Operator, master string)) func(*Operator, Move) string {
	return func(o *Operator, m Move) string {
		if len(o.Current().ControlPlanes()) < 3 || len(o.World.Votes()) < len(o.Current().ControlPlanes()) {
			return ""
		}
		if st := o.Status(o.Current()); st.State == quorum.Pass && len(st.Unfinished) == 0 {
			degrade(o, o.masterOf(m))
		}
		return ""
	}
}

func (o *Operator) loseKey(string) {
	o.note("# etcd has a Secret whose key is gone")
	o.World.StoreUnreadable("archive", "old")
}

func (o *Operator) restoreAlone(master string) {
	o.note("# etcd is restored by hand on %s", master)
	o.World.MayLoseQuorum = true // a person has taken a vote away
	o.World.Host(master).RestoreAlone()
}

func (o *Operator) otherTokenKey(master string) {
	set, err := pki.New(time.Now())
	if err != nil {
		o.wrong("%v", err)
		return
	}
	o.note("# %s gets another key for tokens", master)
	o.World.MayRotateCA = true // a person does this
	for _, f := range set.Files() {
		if f.Path == keyring.SigningPath || f.Path == keyring.PublicPath {
			o.World.Host(master).Put(f.Path, 0o600, string(f.Content))
		}
	}
	o.oddKeys = append(o.oddKeys, master)
}

// putKeysBack is the work by hand that a refusal names when the odd master cannot leave, or no majority is left to tell.
func (o *Operator) putKeysBack() bool {
	masters := o.Current().ControlPlanes()
	sound := slices.IndexFunc(masters, func(ih inventory.Host) bool {
		return !slices.Contains(o.oddKeys, ih.Name) && o.World.Host(ih.Name).Files[keyring.SigningPath].Content != nil
	})
	if sound < 0 || len(o.oddKeys) == 0 {
		return false
	}
	for _, master := range o.oddKeys {
		o.note("# %s gets the keys of %s by hand", master, masters[sound].Name)
		for _, file := range []string{keyring.SigningPath, keyring.PublicPath} {
			if o.World.Host(master).Files[file].Content != nil {
				o.World.Host(master).Put(file, 0o600, string(o.World.Host(masters[sound].Name).Files[file].Content))
			}
		}
	}
	o.oddKeys = nil
	return true
}

func (o *Operator) hangWebhook(string) {
	o.note("# a webhook that fails open hangs")
	o.addWebhook(admissionv1.Ignore, sim.Stranger{Hangs: true})
}

// addWebhook intercepts everything, and has a stranger serve that.
func (o *Operator) addWebhook(policy admissionv1.FailurePolicyType, is sim.Stranger) {
	const address = "198.51.100.77:443"
	all := []string{"*"}
	o.World.Strangers = map[string]sim.Stranger{address: is}
	o.World.API.Set("mutatingwebhookconfigurations", "", "slow", admissionv1.MutatingWebhookConfiguration{Webhooks: []admissionv1.MutatingWebhook{{
		Name: "slow.example.com", FailurePolicy: &policy, ClientConfig: admissionv1.WebhookClientConfig{URL: new("https://" + address + "/mutate")},
		Rules: []admissionv1.RuleWithOperations{{Operations: []admissionv1.OperationType{"*"}, APIGroups: all, Resources: all}},
	}}})
}

var (
	deletesSecret  = regexp.MustCompile(`for key in /registry/secrets/([^/\s]+)/(\S+) ;.* etcdctl del `)
	deletesWebhook = regexp.MustCompile(`&& kubectl delete (mutatingwebhookconfiguration) (\S+)$`)
)

// deleteAsTold stands for etcdctl and kubectl, which the simulator lacks. It reports whether the cause had such a command.
func (o *Operator) deleteAsTold(cause status.Cause) bool {
	secret, webhook := deletesSecret.FindStringSubmatch(cause.Command), deletesWebhook.FindStringSubmatch(cause.Command)
	switch {
	case !cause.Fixes:
		return false
	case secret != nil:
		o.note("ssh %s etcdctl del %s", cause.RunOn, strings.Join(secret[1:], "/"))
		o.World.API.Remove("secrets", secret[1], secret[2])
	case webhook != nil:
		o.note("kubectl delete %s", strings.Join(webhook[1:], " "))
		o.World.API.Remove(webhook[1]+"s", "", webhook[2])
	}
	return secret != nil || webhook != nil
}
