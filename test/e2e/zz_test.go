//go:build e2e

package e2e

import "testing"

func TestMine(t *testing.T) {
	t.Run("data", addonData)
	t.Run("hopeless", hopelessAddons)
	t.Run("drawn", drawnPassword)
	t.Run("again", claimMadeAgain)
	t.Run("chart", chartAddon)
}
