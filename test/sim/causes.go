package sim

import (
	"maps"
	"slices"
	"strings"
)

const imagePullFails = "Error syncing pod, skipping: ErrImagePull"

// EndWithoutImage takes a static pod's image, and ends the pod. The kubelet starts it again once the image is back.
func (h *Host) EndWithoutImage(component string) {
	h.Says(component, imagePullFails)
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	maps.DeleteFunc(h.Images, func(ref, _ string) bool { return isImageOf(component, ref) })
	h.closeTunnels()
}

func isImageOf(component, ref string) bool { return strings.Contains(ref, "/"+component+":") }

func (h *Host) waitsForImage(component string) bool {
	return string(h.Files[wordsDir+component].Content) == imagePullFails &&
		!slices.ContainsFunc(slices.Collect(maps.Keys(h.Images)), func(ref string) bool { return isImageOf(component, ref) })
}

// lacksProgram reports whether systemd tries in vain to start a daemon of a damaged host.
func (h *Host) lacksProgram(daemon string) bool {
	u := h.Units[daemon+".service"]
	_, there := h.Files[ProgramFile(daemon)]
	return u != nil && u.retries && !there && h.Packages[daemon] == ""
}
