package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
)

// This file implements the registry of named datasets. The registry records which files each name and version stands
// for. The files themselves are kept by package blobstore.

const (
	// MaxDataVersions is the maximum total number of versions of all named datasets.
	MaxDataVersions = 1000
	// maxRemovedData is the maximum number of removed datasets whose last version number the state remembers.
	maxRemovedData = 1000
)

// ErrNoData means that no dataset has the given name or version. The user should check the list of datasets.
var ErrNoData = errors.New("no such dataset")

// ErrOwner means that the dataset name belongs to another user. The user should choose a different name.
var ErrOwner = errors.New("only that user and administrators may add versions to it; choose another name")

// DataSet is a named dataset with its versions. Like a *Job, a *DataSet that State has returned never changes.
type DataSet struct {
	Name string `json:"name"`
	// Last is the highest version number that the dataset has ever had. Numbers are never reused, so that a job file
	// that refers to a version never gets different data.
	Last int `json:"last"`
	// Labels is the comma-separated list of labels that a worker must have to train on any version of the dataset.
	Labels string `json:"labels,omitempty"`
	// Versions is empty if the dataset was removed. RemovedAt is then the time of the removal.
	Versions  []DataVersion `json:"versions,omitempty"` // by number, ascending
	RemovedAt time.Time     `json:"removed_at,omitzero"`
	// Skipped lists, in ascending order, the ranges of version numbers that the numbering has jumped over. Numbers are
	// skipped if they may belong to versions that the cluster has forgotten, for example in a restore.
	Skipped []numberRange `json:"skipped,omitzero" log:"5"`
}

// DataVersion is one version of a named dataset.
type DataVersion struct {
	Number int `json:"number"`
	// Root identifies the file in the blob store that lists the files of this dataset version. A job that uses the
	// version has the same value in Job.DataRoot.
	Root  string `json:"root"`
	Files int64  `json:"files"`
	Bytes int64  `json:"bytes"`

	AddedAt time.Time `json:"added_at"`
	By      string    `json:"by,omitempty"` // the user who added the version, if known
}

// DataRef returns the reference to a dataset version in the form that Job.Data uses, such as "clothes@2".
func DataRef(name string, version int) string { return fmt.Sprintf("%s@%d", name, version) }

// DataSets returns the datasets that have at least one version, sorted by name.
func (s *State) DataSets() []*DataSet {
	return slices.SortedFunc(func(yield func(*DataSet) bool) {
		for _, d := range s.data {
			if len(d.Versions) > 0 && !yield(d) {
				return
			}
		}
	}, func(a, b *DataSet) int { return cmp.Compare(a.Name, b.Name) })
}

// DataVersion returns the given version of a dataset, or its newest version if version is 0. It returns ErrNoData if
// there is no such version.
func (s *State) DataVersion(name string, version int) (DataVersion, error) {
	if d := s.data[name]; d != nil && len(d.Versions) > 0 {
		if version == 0 {
			return d.Versions[len(d.Versions)-1], nil
		}
		for _, v := range d.Versions {
			if v.Number == version {
				return v, nil
			}
		}
		return DataVersion{}, fmt.Errorf("%s: %w", DataRef(name, version), ErrNoData)
	}
	return DataVersion{}, fmt.Errorf("%s: %w", name, ErrNoData)
}

// DataRemoved reports whether the given dataset version, such as "clothes@2", once existed and was removed.
func (s *State) DataRemoved(ref string) bool {
	name, number, _ := strings.Cut(ref, "@")
	version, err := strconv.Atoi(number)
	if d := s.data[name]; err != nil || d == nil || !d.knows(version) {
		return false
	}
	_, err = s.DataVersion(name, version)
	return err != nil
}

// DataUsers returns the ids of the unfinished jobs, searches and submissions that use the given dataset version, such
// as "clothes@2". The three groups are in that order, and each is sorted oldest first.
func (s *State) DataUsers(ref string) (ids []string) {
	for _, j := range s.Recent() {
		if j.Data == ref && !j.Phase.Ended() {
			ids = append(ids, j.ID)
		}
	}
	for _, h := range s.Searches() {
		if h.Data == ref && !h.Phase.Ended() {
			ids = append(ids, h.ID)
		}
	}
	for _, u := range s.submissions {
		if u.Data == ref && !u.Phase.Ended() {
			ids = append(ids, u.ID)
		}
	}
	return ids
}

// AddData registers a list of files as the newest version of a dataset. If the newest version already has those files,
// only the labels change. Apply returns the version's reference, such as "clothes@2".
type AddData struct {
	Name  string `json:"name"`
	Root  string `json:"root"`
	Files int64  `json:"files"`
	Bytes int64  `json:"bytes"`
	By    string `json:"by,omitempty"`
	// Own makes the operation fail with ErrOwner if another user created the dataset.
	Own bool `json:"own,omitempty"`
	// Labels, if it is not nil, replaces the worker labels that the dataset requires. The change also applies to
	// existing jobs that use the dataset.
	Labels *string `json:"labels,omitempty"`
}

func (*AddData) kind() string { return "add_data" }

func (o *AddData) apply(s *State, c Command) (string, error) {
	if o.Name == "" || strings.Contains(o.Name, "@") {
		return "", fmt.Errorf("%w: %q is not a valid dataset name: it must not be empty or contain @", ErrInvalid, o.Name)
	}
	if o.Root == "" {
		return "", fmt.Errorf("%w: the dataset %s has no list of files", ErrInvalid, o.Name)
	}
	if v, err := s.DataVersion(o.Name, 0); err == nil && v.Root == o.Root {
		if err := o.owns(s); o.Labels != nil && err != nil {
			return "", err
		}
		o.relabel(s)
		return DataRef(o.Name, v.Number), nil
	}
	if err := o.Allowed(s); err != nil {
		return "", err
	}
	d := DataSet{Name: o.Name}
	if old := s.data[o.Name]; old != nil {
		d = *old
	}
	d.skipTo(s.lastDataNumber(o.Name))
	d.Last++
	d.RemovedAt = time.Time{}
	d.Versions = append(slices.Clip(d.Versions), DataVersion{Number: d.Last, Root: o.Root, Files: o.Files, Bytes: o.Bytes, AddedAt: c.At, By: o.By})
	s.data[o.Name] = &d
	o.relabel(s)
	return DataRef(o.Name, d.Last), nil
}

// relabel sets the dataset's required labels to o.Labels, and updates the jobs that use the dataset.
func (o *AddData) relabel(s *State) {
	if o.Labels == nil {
		return
	}
	d := *s.data[o.Name]
	d.Labels, s.data[o.Name] = *o.Labels, &d
	for _, old := range s.Recent() {
		if strings.HasPrefix(old.Data, o.Name+"@") {
			j := *old
			j.Labels = labels.Union(j.OwnLabels, d.Labels)
			s.put(&j)
		}
	}
}

// DataLabels returns the worker labels that a dataset requires. ref is the dataset's name, with or without a version
// suffix such as "@2".
func (s *State) DataLabels(ref string) string {
	name, _, _ := strings.Cut(ref, "@")
	if d := s.data[name]; d != nil {
		return d.Labels
	}
	return ""
}

// Allowed runs the checks that do not depend on the files of the new dataset version. It returns an error if the
// cluster has too many versions, or if the dataset belongs to another user.
func (o *AddData) Allowed(s *State) error {
	all := 0
	for _, d := range s.data {
		all += len(d.Versions)
	}
	if all >= MaxDataVersions {
		return fmt.Errorf("%w: the cluster already has %d versions of datasets, which is the limit; remove some with `lockstep data remove` first", ErrPhase, all)
	}
	return o.owns(s)
}

// owns returns ErrOwner if the dataset belongs to another user. It checks this only if the operation's Own flag is set.
func (o *AddData) owns(s *State) error {
	d := s.data[o.Name]
	if !o.Own || d == nil || len(d.Versions) == 0 {
		return nil
	}
	if owner := d.Versions[0].By; owner != "" && owner != o.By {
		return fmt.Errorf("the dataset %s was added by %s: %w", o.Name, owner, ErrOwner)
	}
	return nil
}

// RemoveData removes one version of a dataset, or all of its versions if Version is 0. It fails while an unfinished job
// uses any of these versions.
type RemoveData struct {
	Name    string `json:"name"`
	Version int    `json:"version,omitempty"`
}

func (*RemoveData) kind() string { return "remove_data" }

func (o *RemoveData) apply(s *State, c Command) (string, error) {
	if _, err := s.DataVersion(o.Name, o.Version); err != nil {
		return "", err
	}
	d := *s.data[o.Name]
	var kept []DataVersion
	for _, v := range d.Versions {
		if o.Version != 0 && v.Number != o.Version {
			kept = append(kept, v)
			continue
		}
		ref := DataRef(d.Name, v.Number)
		if users := s.DataUsers(ref); len(users) > 0 {
			return "", fmt.Errorf("%s: %w: %s; wait until no job uses the dataset, or use `lockstep cancel`", ref, ErrPhase, usedBy(users))
		}
	}
	d.Versions = kept
	if len(kept) == 0 {
		d.RemovedAt, d.Labels = c.At, ""
	}
	s.data[o.Name] = &d
	s.forgetData()
	return o.Name, nil
}

// usedBy returns a phrase for an error message that lists the first few jobs that use a dataset.
func usedBy(jobs []string) string {
	const most = 3
	if len(jobs) == 1 {
		return "job " + jobs[0] + " uses it"
	}
	more := ""
	if len(jobs) > most {
		more = fmt.Sprintf(" and %d more", len(jobs)-most)
	}
	return "jobs " + strings.Join(jobs[:min(len(jobs), most)], ", ") + more + " use it"
}

// forgetData drops the record of the earliest removed dataset if the state remembers more than maxRemovedData removed
// datasets.
func (s *State) forgetData() {
	var removed []*DataSet
	for _, d := range s.data {
		if len(d.Versions) == 0 {
			removed = append(removed, d)
		}
	}
	if len(removed) > maxRemovedData {
		first := slices.MinFunc(removed, func(a, b *DataSet) int {
			return cmp.Or(a.RemovedAt.Compare(b.RemovedAt), cmp.Compare(a.Name, b.Name))
		})
		delete(s.data, first.Name)
		if s.Writes(skipsDataNumbers) {
			s.forgottenData = max(s.forgottenData, first.Last)
		}
	}
}

// allData returns all datasets sorted by name, including the removed ones, which a snapshot must also keep.
func (s *State) allData() []*DataSet {
	return slices.SortedFunc(maps.Values(s.data), func(a, b *DataSet) int { return cmp.Compare(a.Name, b.Name) })
}

// hasData returns ErrNoData if the given dataset version, such as "clothes@2", does not exist. A version can be removed
// after the leader has looked it up for a job, but before the job is queued.
func (s *State) hasData(ref string) error {
	name, number, ok := strings.Cut(ref, "@")
	if !ok {
		return nil
	}
	version, err := strconv.Atoi(number)
	if err != nil || version < 1 {
		return fmt.Errorf("%w: %q is not a dataset version of the form NAME@NUMBER", ErrInvalid, ref)
	}
	_, err = s.DataVersion(name, version)
	return err
}
