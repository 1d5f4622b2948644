package addonsource

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// kustomizing lets one build run at a time, because the library keeps its schemas in global variables.
var kustomizing sync.Mutex

func isKustomization(name string) bool {
	return slices.Contains(konfig.RecognizedKustomizationFileNames(), filepath.Base(name))
}

// kustomizationDir returns the directory to build, or "" if the source is plain manifests or a chart.
func (s *Source) kustomizationDir() string {
	if s.Chart != "" || s.content != nil {
		return ""
	}
	if isKustomization(s.path) {
		return filepath.Dir(s.path)
	}
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		if _, err := os.Stat(filepath.Join(s.path, name)); err == nil {
			return s.path
		}
	}
	return ""
}

// kustomize builds a directory as kubectl kustomize does. It runs no plugin, and no Helm.
func (s *Source) kustomize(dir string) ([]byte, error) {
	kustomizing.Lock()
	defer kustomizing.Unlock()
	files := &localFiles{FileSystem: filesys.MakeFsOnDisk(), source: s}
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(files, dir)
	if files.refused != nil { // the library takes an unreadable kustomization for a missing one
		return nil, files.refused
	}
	if err != nil {
		return nil, fmt.Errorf("%s: kustomize: %w", s.Location(), err)
	}
	data, err := built.AsYaml()
	if err != nil {
		return nil, fmt.Errorf("%s: kustomize: %w", s.Location(), err)
	}
	return data, usertext.ManifestLimit.Check(s.Location(), int64(len(data)))
}

// localFiles reads for kustomize as for any manifest: within the limit, and through SOPS.
type localFiles struct {
	filesys.FileSystem
	source  *Source
	refused error
}

func (l *localFiles) ReadFile(name string) ([]byte, error) {
	data, err := usertext.ManifestLimit.ReadFile(name)
	if err != nil {
		return nil, err
	}
	data, encrypted, err := decrypted(name, data)
	l.source.Encrypted = l.source.Encrypted || encrypted
	if err == nil && isKustomization(name) {
		err = refuseRemote(name, data)
	}
	if err != nil {
		l.refused = err
	}
	return data, err
}

// refuseRemote keeps kustomize from downloading: nothing would verify the content, and no bundle would have it.
func refuseRemote(name string, data []byte) error {
	var k types.Kustomization
	if err := k.Unmarshal(data); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, entry := range pathsIn(k) {
		inline := entry == "" || strings.Contains(entry, "\n")
		if _, err := os.Stat(filepath.Join(filepath.Dir(name), entry)); err != nil && !inline {
			return fmt.Errorf("%s names %s, which is not on this machine; ha-install downloads nothing for a kustomization, so save it there",
				name, withoutSecrets(entry))
		}
	}
	return nil
}

// pathsIn returns the entries that kustomize would read as a file, a directory or a URL.
func pathsIn(k types.Kustomization) []string {
	k.FixKustomization() // it moves the older fields' entries to today's
	paths := slices.Concat(k.Resources, k.Components, k.Crds, k.Configurations, k.Generators, k.Transformers, k.Validators)
	paths = append(paths, k.OpenAPI["path"])
	for _, p := range slices.Concat(k.Patches, k.PatchesJson6902) { //nolint:staticcheck // users' files have the older field
		paths = append(paths, p.Path)
	}
	for _, p := range k.PatchesStrategicMerge { //nolint:staticcheck // as above
		paths = append(paths, string(p))
	}
	for _, r := range k.Replacements {
		paths = append(paths, r.Path)
	}
	var generated []types.KvPairSources
	for _, g := range k.ConfigMapGenerator {
		generated = append(generated, g.KvPairSources)
	}
	for _, g := range k.SecretGenerator {
		generated = append(generated, g.KvPairSources)
	}
	for _, g := range generated {
		paths = append(paths, g.EnvSources...)
		for _, file := range g.FileSources {
			paths = append(paths, file[strings.Index(file, "=")+1:]) // [key=]path
		}
	}
	return paths
}
