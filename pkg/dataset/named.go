package dataset

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Fields yields the fields that name files or folders, such as "data.train", and those names.
func (s *Spec) Fields() iter.Seq2[string, string] {
	return func(yield func(field, name string) bool) {
		for _, set := range s.sets() {
			for _, name := range set.files.names() {
				if !yield(set.path, name) {
					return
				}
			}
		}
	}
}

// sets returns the splits with what the job says of them.
func (s *Spec) sets() []split {
	return []split{{path: "data.train", files: s.Train}, {path: "data.test", files: s.Test}, {path: "data.validation", files: s.Validation}}
}

// names returns the files and folders of a split.
func (f Files) names() []string {
	return slices.DeleteFunc([]string{f.Path, f.Images, f.Labels}, func(name string) bool { return name == "" })
}

// Named returns the files and folders that the spec names, as it gives them.
func (s *Spec) Named() []string {
	var all []string
	for _, name := range s.Fields() {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// checkName checks the name of a data set, and that the files can lie within it.
func checkName(s Spec, bad reporter) {
	if _, _, err := pathscope.ParseData(s.Name); err != nil {
		bad("name", "%v", err)
		return
	}
	for field, name := range s.Fields() {
		if strings.Contains(name, "://") || pathscope.IsAbs(name) || !filepath.IsLocal(pathscope.ToSlash(name)) {
			bad(strings.TrimPrefix(field, "data."), "%s is not in the dataset %s; give a path within it, such as train.csv", name, s.Name)
		}
	}
}

// Local returns an error if the files are those of a named data set, which only a cluster has.
func (s *Spec) Local() error {
	if s.Name == "" || s.Scope.Sent() {
		return nil
	}
	return &Error{Path: "data.name", Msg: fmt.Sprintf("%s is a data set of a cluster, and this reads files of this machine; "+
		"train with `lockstep submit`, or read a copy here with --set data.name=null --data-root DIR", s.Name)}
}

// FilesBelow returns the paths of all files that the data set is read from, in order: those
// that the spec names, and those in the folders that it names. root is the job's data root.
func (s *Spec) FilesBelow(ctx context.Context, root string) ([]string, error) {
	if err := s.Local(); err != nil {
		return nil, err
	}
	var all []string
	for field, name := range s.Fields() {
		found, err := s.FilesOf(ctx, root, field, name)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// FilesOf is FilesBelow for one field and name that Fields yields.
func (s *Spec) FilesOf(ctx context.Context, root, field, name string) ([]string, error) {
	for _, from := range s.sets() {
		if from.path == field {
			return (&env{root: root, scope: s.Scope}).filesAt(ctx, from, name, s.ignores(from.files.Under))
		}
	}
	return nil, fmt.Errorf("%s is not a field that names files", field)
}

// filesAt returns the path of a file, or those of the files in a folder.
func (e *env) filesAt(ctx context.Context, s split, name string, ignored func(string) bool) ([]string, error) {
	full := e.find(name)
	info, err := e.scope.Stat(full)
	if err != nil || !info.IsDir() {
		src, err := e.open(s.path, name) // says what is wrong with it
		if err != nil {
			return nil, err
		}
		return []string{full}, src.Close()
	}
	folder, done, err := e.scope.Folder(full)
	if err != nil {
		return nil, err
	}
	var all []string
	err = walkFolder(ctx, s, folder, ignored, func(file entry) error {
		all = append(all, filepath.Join(full, filepath.FromSlash(file.name)))
		return nil
	})
	return all, errors.Join(err, done())
}

// ignores returns a function that reports whether format images passes over a file or folder.
func (s *Spec) ignores(under string) func(name string) bool {
	o, _ := s.Options.(*Images)
	is := rules{first: o != nil && o.Decoder == firstDecoder}
	return func(name string) bool {
		rest, ok := nameUnder(name, under)
		return ok && is.hidden(rest)
	}
}
