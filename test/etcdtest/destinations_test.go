package etcdtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func TestAMastersCheckProvesEachDestinationUnlessItIsATrial(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	c.Ready(c.Connect())
	server, storage := sshd.New(t, sshd.Options{}), s3server.NewMock(t)
	s, bucket := copiesOf(t, c, server), storage.Copy
	master := s.of["cp-1"]
	master.Config.Copies = append(master.Config.Copies, templates.ScheduledCopy{
		To: bucket.To, Endpoint: bucket.Endpoint, CredentialsFile: bucket.CredentialsFile, CAFile: bucket.CAFile,
	})
	if err := master.Check(bg); err != nil {
		t.Fatal(err)
	}
	asked := strings.Join(storage.Requests(), "\n")
	if !strings.Contains(asked, "PUT ") || !strings.Contains(asked, "GET ") || !strings.Contains(asked, "DELETE ") {
		t.Errorf("requests:\n%s", asked)
	}

	server.Close()
	storage.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		s3server.Refuse(w, http.StatusNotFound, "NoSuchBucket", "none")
		return true
	})
	if text := fmt.Sprint(master.Check(bg)); !strings.Contains(text, s.sftp) || !strings.Contains(text, "there is no bucket") {
		t.Errorf("with both destinations broken: %s", text)
	}

	storage.Requests()
	c.put(t, backup.DefaultPrefix+backup.TrialKey, "policy")
	if err, asked := master.Check(bg), storage.Requests(); err != nil || len(asked) > 0 {
		t.Errorf("in a trial: %v, %q", err, asked)
	}
}
