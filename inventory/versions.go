package inventory

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// TestedVersions are the releases of Kubernetes that the suite ran with, oldest first.
// .github/CONTRIBUTING.md lists all that a new minor changes. A new patch changes nothing.
var TestedVersions = []string{"v1.35.12", "v1.36.8", "v1.37.4", "v1.38.0"}

// oldestMinor does not follow TestedVersions: a cluster that works must go on working.
const oldestMinor = 33

// NewestTestedMinor is 38 if the last of TestedVersions is v1.38.0.
func NewestTestedMinor() int {
	return int(version.MustParseSemantic(TestedVersions[len(TestedVersions)-1]).Minor())
}

// warnUntested warns about a minor after the tested ones. The next one is expected to
// work, because Kubernetes deprecates a flag or field before it removes it.
func (v *validator) warnUntested(path, wanted string, minor int) {
	tested := NewestTestedMinor()
	hint := "look for a newer ha-install"
	if minor == tested+1 {
		hint = "the next minor is expected to work, but this ha-install was tested with " + strings.Join(TestedVersions, ", ")
	}
	v.warn(path, fmt.Sprintf("%s is newer than the latest tested release (v1.%d)", wanted, tested), hint)
}

// CheckVersion says why a release, "v1.37.3", is not expected to work.
func CheckVersion(release string) error {
	v, err := version.ParseSemantic(release)
	if newest := NewestTestedMinor() + 1; err != nil || v.Major() != 1 || v.Minor() < oldestMinor || int(v.Minor()) > newest {
		return fmt.Errorf("this ha-install supports Kubernetes 1.%d to 1.%d, not %s", oldestMinor, newest, release)
	}
	return nil
}
