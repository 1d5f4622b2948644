package copies

import (
	"maps"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func TestSomeSubdirectoriesAreListedAtOnce(t *testing.T) {
	t.Parallel()
	s := s3server.NewMock(t)
	for name, p := range map[string]*Place{"S3": opens(t, s.Copy), "SFTP": onSFTP(t, sshd.Options{}).Place} {
		for _, file := range []string{"1/a", "2/b", "2/cc", "3/d", "4/e"} {
			if err := p.WriteFile(bg, "prod/log/"+file, []byte(file)); err != nil {
				t.Fatal(err)
			}
		}
		s.Requests()
		got, err := p.ListBelow(bg, "prod/log", []string{"3", "2", "9"})
		if want := (map[string]int64{"2/b": 3, "2/cc": 4, "3/d": 3}); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
		if asked := s.Requests(); name == "S3" && (len(asked) != 1 || !strings.Contains(asked[0], "start-after=prod%2Flog%2F2")) {
			t.Errorf("requests: %q", asked)
		}
	}
}
