package inventory

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// MasterFilesDir holds the files of spec.masterFiles on every master, and in the containers that read them.
const MasterFilesDir = "/etc/kubernetes/master-files"

// maxMasterFiles keeps the files within what a backup's archive of keys may hold.
const maxMasterFiles = 100

// MasterFile is a file that every master gets, for the flags of its components.
type MasterFile struct {
	// The text file on this machine. The path is relative to the inventory.
	Source string `json:"source"`
	// The file's name in /etc/kubernetes/master-files. Default: the last part of source.
	Name string `json:"name,omitempty"`
}

// BaseName is the file's name in MasterFilesDir.
func (f MasterFile) BaseName() string { return cmp.Or(f.Name, filepath.Base(f.Source)) }

// Path is where the masters have the file.
func (f MasterFile) Path() string { return MasterFilesDir + "/" + f.BaseName() }

var (
	masterFileName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
	// A flag may list several files, as in "a.crt,a.key:example.com".
	masterFilePath = regexp.MustCompile(regexp.QuoteMeta(MasterFilesDir) + `/[^\s,:]+`)
)

// IsMasterFileName reports whether a MasterFile may have that name.
func IsMasterFileName(name string) bool { return masterFileName.MatchString(name) }

// ReadsMasterFiles reports whether a flag of a component ("apiServer") points into MasterFilesDir.
func (k Kubeadm) ReadsMasterFiles(component string) bool {
	return slices.ContainsFunc(k.ExtraArgs(component), func(arg Arg) bool { return masterFilePath.MatchString(arg.Value) })
}

func (v *validator) masterFiles() {
	files := v.c.Spec.MasterFiles
	if len(files) > maxMasterFiles {
		v.err("spec.masterFiles", fmt.Sprintf("has %d files", len(files)), fmt.Sprintf("want at most %d", maxMasterFiles))
	}
	first := map[string]string{} // by path
	for i, f := range files {
		at := fmt.Sprintf("spec.masterFiles[%d]", i)
		named := at + ".source"
		if f.Name != "" {
			named = at + ".name"
		}
		switch {
		case !v.required(at+".source", f.Source, "want a file; a relative path starts at the inventory's directory"):
		case !IsMasterFileName(f.BaseName()):
			v.err(named, fmt.Sprintf("%q cannot be the file's name on the masters", f.BaseName()),
				"set name to letters, digits, dots, dashes and underscores, with a letter or a digit first")
		case first[f.Path()] != "":
			v.err(named, "the same name as "+v.line(first[f.Path()]), "give one of them another name")
		}
		first[f.Path()] = cmp.Or(first[f.Path()], named)
	}
	for _, component := range []string{"apiServer", "controllerManager", "scheduler"} {
		for i, arg := range v.c.Spec.Kubeadm.ExtraArgs(component) {
			for _, file := range masterFilePath.FindAllString(arg.Value, -1) {
				if first[path.Clean(file)] == "" {
					v.err(fmt.Sprintf("spec.kubeadm.clusterConfiguration.%s.extraArgs[%d].value", component, i),
						"spec.masterFiles has no file named "+strings.TrimPrefix(file, MasterFilesDir+"/"), "add it there, or correct the name")
				}
			}
		}
	}
}
