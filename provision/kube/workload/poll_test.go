package workload

import (
	"fmt"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

func TestAPollReadsOnlyWhatLags(t *testing.T) {
	fakeclock.Run(t, func(t *testing.T) {
		api := kubeapi.New()
		setPod := func(c Controller, ready bool) {
			p := podOf(c, c.Name, ready)
			p.Labels["app"] = c.Name
			api.Set("pods", c.Namespace, p.Name, p)
		}
		var poll Poll
		for i := range 50 {
			c := Controller{"apps/v1", "Deployment", fmt.Sprint("team-", i%5), fmt.Sprint("web-", i)}
			selector := kubeapi.Object{"matchLabels": kubeapi.Object{"app": c.Name}}
			api.Set("deployments", c.Namespace, c.Name, kubeapi.Object{"spec": kubeapi.Object{"replicas": 1, "selector": selector}})
			setPod(c, i > 0)
			poll.Levels = append(poll.Levels, Level{c, 1})
		}
		first, second, third := poll.Levels[0].Controller, poll.Levels[1].Controller, poll.Levels[2].Controller
		client := &kube.Client{Interface: api.Clientset()}
		for _, step := range []struct {
			name    string
			happens func()
			lagging string
			want    kubeapi.Traffic
		}{
			{"the first poll surveys all", func() {}, "web-0 ", kubeapi.Traffic{Requests: 6, Objects: 50}},
			{"the next reads one pod", func() {}, "web-0 ", kubeapi.Traffic{Requests: 1, Objects: 1}},
			{"a later survey finds another", func() { setPod(second, false); time.Sleep(surveyEvery) },
				"web-0 web-1 ", kubeapi.Traffic{Requests: 7, Objects: 50}},
			{"the wait does not end while a third has failed", func() { setPod(first, true); setPod(second, true); setPod(third, false) },
				"web-2 ", kubeapi.Traffic{Requests: 8, Objects: 52}},
			{"all are back", func() { setPod(third, true) }, "", kubeapi.Traffic{Requests: 6, Objects: 51}},
		} {
			step.happens()
			lags, err := poll.Lagging(t.Context(), client)
			lagging := ""
			for _, l := range lags {
				lagging += l.Name + " "
			}
			if got := api.TakeTraffic()["pods"]; err != nil || lagging != step.lagging || got != step.want {
				t.Errorf("%s: %q lag after %+v, error %v", step.name, lagging, got, err)
			}
		}
	})
}
