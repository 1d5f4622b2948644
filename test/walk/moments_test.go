package walk

import (
	"testing"
)

func TestARestoreGoesBackToAMoment(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for form, name := range []string{"a time", "a revision", "latest"} {
		rows = append(rows, sequence{name, threeMasters, func(t *testing.T, o *Operator) {
			o.KeepLog()
			o.pause()
			o.pause()
			if err := o.Run(restoreMoment(o, Move{Which: 1, Item: 2 * form}), o.Current(), Kill{}); err != nil {
				t.Fatal(err)
			}
			o.says("restore", o.Said, "computing revision")
		}})
	}
	takeAll(t, rows)
}
