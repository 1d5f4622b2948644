package applied

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func stored(t *testing.T, r *Record) *Record {
	t.Helper()
	data, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	return Decode(data)
}

func TestAPrintedInventoryMeansTheSame(t *testing.T) {
	files, _ := filepath.Glob("../../../inventory/examples/*.yaml")
	if len(files) < 6 {
		t.Fatalf("only %q", files)
	}
	for _, file := range append(files, "../../../test/helper/clusters/containers.yaml") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		c, _, err := inventory.Parse(file, text)
		if err != nil {
			t.Fatal(err)
		}
		c.Spec.Hosts[slices.IndexFunc(c.Spec.Hosts, func(h inventory.Host) bool { return h.Role == inventory.RoleControlPlane })].Taints = []inventory.Taint{}
		c.Spec.Network.CNI.Cilium.Values = nil
		for i := range c.Spec.Addons {
			c.Spec.Addons[i].Values = nil
		}
		printed, lacks, err := stored(t, (*Record)(nil).Then(DocumentOf(c), Run{}, "")).Inventory.YAML()
		if err != nil || len(lacks) > 0 {
			t.Fatalf("%s: %v, without %q", file, err, lacks)
		}
		again, _, err := inventory.Parse("printed", printed)
		if err != nil {
			t.Errorf("%s: %v", file, err)
		} else if !reflect.DeepEqual(DocumentOf(again), DocumentOf(c)) || again.ControlPlanes()[0].Taints == nil {
			t.Errorf("%s is printed as\n%s", file, printed)
		}
	}
}

func TestSecretsAreWithheld(t *testing.T) {
	args := func(name string) []any { return []any{map[string]any{"name": name, "value": "hush"}} }
	for field, edit := range map[string]func(*inventory.Spec){
		"spec.addons[0].values": func(s *inventory.Spec) {
			s.Addons = []inventory.Addon{{Name: "db", Values: map[string]any{"x": "hush"}}}
		},
		"spec.addons[0].manifest": func(s *inventory.Spec) {
			s.Addons = []inventory.Addon{{Name: "db", Manifest: "https://example.com/db.yaml?token=hush"}}
		},
		"spec.network.cni.cilium.values": func(s *inventory.Spec) { s.Network.CNI.Cilium.Values = map[string]any{"x": "hush"} },
		"spec.proxy.https":               func(s *inventory.Spec) { s.Proxy.HTTPS = "http://me:hush@proxy.example.com" },
		"spec.containerd.configs.auth": func(s *inventory.Spec) {
			s.Containerd = map[string]any{"configs": map[string]any{"auth": map[string]any{"x": "hush"}}}
		},
		"spec.kubeadm.clusterConfiguration.apiServer.extraEnvs": func(s *inventory.Spec) {
			s.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraEnvs": args("X")}}
		},
		"spec.kubeadm.clusterConfiguration.apiServer.extraArgs[0].value": func(s *inventory.Spec) {
			s.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraArgs": args("client-secret")}}
		},
		"spec.kubeadm.kubeletConfiguration.staticPodURLHeader": func(s *inventory.Spec) {
			s.Kubeadm.KubeletConfiguration = map[string]any{"staticPodURLHeader": map[string]any{"X": []any{"hush"}}}
		},
	} {
		c := clusters.Prod()
		edit(&c.Spec)
		record := (*Record)(nil).Then(DocumentOf(c), Run{}, "")
		data, _ := json.Marshal(record)
		printed, lacks, err := record.Inventory.YAML()
		if strings.Contains(string(data), "hush") || err != nil || !slices.Equal(lacks, []string{field}) {
			t.Errorf("%s: withholds %q, %v, and stores %s", field, lacks, err, data)
		}
		if _, _, err := inventory.Parse("printed", printed); err == nil {
			t.Errorf("%s: the printed inventory can be applied without it", field)
		}
		if own, _ := json.Marshal(c); !strings.Contains(string(own), "hush") {
			t.Errorf("%s: the inventory itself was changed", field)
		}
	}
}

func TestWhatIsSuperseded(t *testing.T) {
	with := func(edit func(*inventory.Spec)) Document {
		c := clusters.Prod()
		edit(&c.Spec)
		return DocumentOf(c)
	}
	values := func(v string) func(*inventory.Spec) {
		return func(s *inventory.Spec) { s.Addons = []inventory.Addon{{Name: "db", Values: map[string]any{"x": v}}} }
	}
	first, second, third := with(values("a")), with(values("b")), with(func(s *inventory.Spec) { s.Hosts = s.Hosts[:5] })
	at := func(day int) Run { return Run{time.Date(2027, 1, day, 0, 0, 0, 0, time.UTC), "ops@laptop", "apply"} }
	r := stored(t, (*Record)(nil).Then(first, at(1), "v1").Then(second, at(2), "v2"))
	sameForOthers := with(func(s *inventory.Spec) {
		values("b")(s)
		s.SSH.User, s.Software.Bundle = "other", "/other.tar"
		slices.Reverse(s.Hosts)
	})
	if r.Then(sameForOthers, at(3), "v2") != r || r.Superseded(second) != nil || r.Superseded(third) != nil {
		t.Error("the current inventory, a colleague's copy of it or a new one counts as another, or as superseded")
	}
	if got := r.Superseded(first).String(); !strings.Contains(got, "2027-01-02 00:00:00Z by ops@laptop (apply): spec.addons[db].values is another value here") {
		t.Error(got)
	}
	r = r.Then(third, at(3), "v2")
	if got := r.Superseded(first); got.Run != at(2) || !slices.Equal(got.Differences, []string{"spec.addons[db] is only here", "spec.hosts[w-1] is only here"}) {
		t.Error(got)
	}
	if r = r.Then(first, at(4), "v2"); r.Superseded(first) != nil || r.Superseded(third) == nil || r.Release != "v1" {
		t.Errorf("after going back: %+v", r)
	}
}

func TestTheFirstVersionOpens(t *testing.T) {
	data, err := os.ReadFile("testdata/v1.json")
	if err != nil {
		t.Fatal(err)
	}
	r := Decode(data)
	if r == nil || r.Serial != 2 || r.Superseded(DocumentOf(clusters.WithBackup(clusters.Prod(), ""))) == nil || r.Inventory.Masters()["cp-3"] != "198.51.100.23" {
		t.Errorf("%+v", r)
	}
	for _, damaged := range []string{"", "{", "null", string(data[:len(data)/2])} {
		if r := Decode([]byte(damaged)); r != nil {
			t.Errorf("%q is read as %+v", damaged, r)
		}
	}
}

func TestADestinationIsKept(t *testing.T) {
	const to = "sftp://backup@vault.example.com/prod"
	c := clusters.Prod()
	c.Spec.Backup.Copies = []inventory.BackupCopy{{To: to}}
	now, former := DocumentOf(c), DocumentOf(c)
	objects(object(former.spec()["backup"])["copies"])[0]["to"] = sumOf(to)
	stored := (*Record)(nil).Then(former, Run{}, "")
	if !stored.Has(now) {
		t.Error("a record that withholds the destination counts as that of another inventory")
	}
	printed, lacks, err := stored.Then(now, Run{}, "").Inventory.YAML()
	if err != nil || len(lacks) > 0 || !strings.Contains(string(printed), to) {
		t.Errorf("it lacks %q, %v:\n%s", lacks, err, printed)
	}
}
