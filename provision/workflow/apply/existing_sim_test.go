package apply_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// apply and its plan name the settings each time, without their values, and continue.
func TestSettingsThatARunningClusterLacksAreNamed(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	c.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": 200}
	c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraArgs": []any{map[string]any{"name": "profiling", "value": "false"}}}}
	start := scenario.InstalledState(t, c, c)
	changed := *scenario.WithoutCA(c)
	changed.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": 250}
	changed.Spec.Kubeadm.KubeProxyConfiguration = map[string]any{"mode": "secret-mode"}
	changed.Spec.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraArgs": []any{
		map[string]any{"name": "profiling", "value": "false"}, map[string]any{"name": "audit-log-maxage", "value": "90"},
	}}}
	const lacks = "runs without these settings"
	want := []string{"kubeletConfiguration.maxPods", "kubeProxyConfiguration.mode", "clusterConfiguration.apiServer.extraArgs[audit-log-maxage]"}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		var told []string
		hear := func(text string) {
			if strings.Contains(text, lacks) {
				told = append(told, text)
			}
		}
		events := func(e phase.Event) {
			if e.Kind == phase.Notice {
				hear(e.Message)
			}
		}
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[1], nil, events); err != nil || len(told) > 0 {
			t.Errorf("as it was made: %v, told %q", err, told)
		}
		tally, err := scenario.ApplyAll(t.Context(), w, &changed, dirs[1], nil, events)
		if err != nil || tally.Changed != 0 {
			t.Errorf("%d phases changed something, %v", tally.Changed, err)
		}
		sess := session.Connect(w.Begin(t.Context(), nil), &changed, dirs[1], w.Dial)
		defer sess.Close()
		if _, err := apply.Workflow(apply.Options{}).Plan(t.Context(), sess, hear); err != nil {
			t.Error(err)
		}
		if len(told) != 2 {
			t.Fatalf("told %d times: %q", len(told), told)
		}
		for _, text := range told {
			for _, path := range want {
				if !strings.Contains(text, "spec.kubeadm."+path+"\n") {
					t.Errorf("no %s in %q", path, text)
				}
			}
			if strings.Contains(text, "secret-mode") || strings.Contains(text, "profiling") {
				t.Errorf("it tells too much: %q", text)
			}
		}
	})
}
