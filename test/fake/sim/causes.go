package sim

const imagePullFails = "Error syncing pod, skipping: ErrImagePull"

// EndWithoutImage takes the sandboxes' image, and ends a static pod. The kubelet starts it again once the image is back.
func (h *Host) EndWithoutImage(component string) {
	h.Says(component, imagePullFails)
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	delete(h.Images, PauseImage)
	h.closeTunnels()
}

func (h *Host) waitsForImage(component string) bool {
	return string(h.Files[wordsDir+component].Content) == imagePullFails && h.Images[PauseImage] == ""
}

// lacksProgram reports whether systemd tries in vain to start a daemon of a damaged host.
func (h *Host) lacksProgram(daemon string) bool {
	u := h.Units[daemon+".service"]
	_, there := h.Files[ProgramFile(daemon)]
	return u != nil && u.retries && !there && h.Packages[daemon] == ""
}

// DisarmCorrupt does what etcdctl alarm disarm does to a CORRUPT alarm.
func (w *World) DisarmCorrupt() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.etcd.space.other = 0
}
