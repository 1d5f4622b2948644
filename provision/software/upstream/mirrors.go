package upstream

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/serverurl"
)

// mirrorsFor checks the mirrors of single sources, and adds those of the environment.
func mirrorsFor(given map[string]string) (map[string]string, error) {
	all := map[string]string{}
	for entry := range strings.FieldsSeq(os.Getenv(EnvMirrorFor)) {
		source, address, ok := strings.Cut(entry, "=")
		if !ok { // not quoted: it may hold a password
			return nil, errors.New("an entry is not SOURCE=MIRROR")
		}
		all[source] = address
	}
	maps.Copy(all, given)
	var wrong []error
	for _, source := range slices.Sorted(maps.Keys(all)) {
		address, err := serverurl.SourceMirror(source, all[source])
		all[source], wrong = address, append(wrong, err)
	}
	return all, errors.Join(wrong...)
}

// route returns the mirror of a file's URL or an image's reference, the address below that mirror,
// and the setting that chooses it. The mirror is "" if there is none.
func (f *Fetcher) route(address string) (mirror, rest, setting string) {
	_, location, isFile := strings.Cut(address, "://")
	name := location
	if !isFile {
		location = address
		name, _, _ = strings.Cut(address, ":")
	}
	if source := serverurl.LongestSource(f.settings.MirrorFor, name); source != "" {
		return f.settings.MirrorFor[source], location[len(source):], mirrorForSetting
	}
	if isFile { // upstream's host is the mirror's first directory
		return f.settings.Mirror.Files, "/" + location, filesSetting
	}
	_, rest, _ = strings.Cut(location, "/")
	return f.settings.Mirror.Images, "/" + rest, imagesSetting
}

// mirrored returns where a file or an image is fetched from. It may hold a login.
func (f *Fetcher) mirrored(address string) string {
	if mirror, rest, _ := f.route(address); mirror != "" {
		return mirror + rest
	}
	return address
}

// shown is mirrored without a login.
func (f *Fetcher) shown(address string) string {
	if strings.Contains(address, "://") {
		return withoutLogin(f.mirrored(address))
	}
	return f.mirrored(address)
}

// mirrorOf returns the mirror of a file or an image without its login, or "".
func (f *Fetcher) mirrorOf(address string) string {
	mirror, _, _ := f.route(address)
	if strings.Contains(mirror, "://") {
		return withoutLogin(mirror)
	}
	return mirror
}

func (f *Fetcher) settingOf(address string) string {
	_, _, setting := f.route(address)
	return setting
}
