package walk

import (
	"slices"
	"testing"
)

func TestOnlyTheProgramsOwnCommandsRun(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"apply --force INVENTORY", "mend INVENTORY", "maintenance end INVENTORY", "remove --dead --force INVENTORY cp-1", "apply my.yaml"} {
		if _, err := parse("ha-install " + line); err == nil {
			t.Errorf("%s is taken for a command", line)
		}
	}
	c, err := parse(`ha-install restore INVENTORY --from 'before upgrade/it'\''s'`)
	if err != nil || !slices.Equal(c.args, []string{"restore", "INVENTORY", "--from", "before upgrade/it's"}) {
		t.Errorf("the arguments are %q: %v", c.args, err)
	}
}
