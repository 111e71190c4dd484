// Package defaults numbers the defaults of jobs, and holds the record of what a job has got from them. Package
// resolve applies them.
//
// A new job gets the newest version. A search and a resolved job keep the version that they began with.
//
// # Changing a default
//
// Give its field of [Table] another value in the newest version, or in a new version if that one is released. A
// default that is still a constant first becomes a field, with its old value in the first version.
// TestJobsResolveAsInRelease07 in internal/resolve notices a change that lacks a version.
package defaults

import "github.com/lockstep-ml/lockstep/internal/base/rules"

// Version is a set of defaults. The zero value means Newest.
type Version int

// The versions, by the release that has them.
const (
	Release06 Version = 1 + iota // and all earlier ones
	Release07
	Release08

	Newest = Release08
)

// Table holds the defaults that may differ between versions.
type Table struct {
	// DataRules is data.rules. A job gets a version above rules.Default only if its data need it.
	DataRules rules.Version
	// TestFraction and ValidationFraction are held out of the data of an automatic job.
	TestFraction, ValidationFraction float64
	// StratifiesValidation keeps the proportions of classes in that validation split, as in the test split.
	StratifiesValidation bool
	// TestsAllColumns also ignores useless texts and paths of files, and keeps columns that matter only together.
	// Otherwise only identifiers and rare categories are tested against the target, each alone.
	TestsAllColumns bool

	// TunesMuon gives a rate, running means and a schedule to Muon, if the job names no rate.
	TunesMuon bool
	// CalibratesClasses gives a temperature to classifiers that tend to be overconfident.
	CalibratesClasses bool

	// Mixed allows mixed precision as a default.
	Mixed bool
	// LimitsMixed keeps it to six families of models and to steps of many tokens, instead of probing the weights.
	LimitsMixed bool
	// OutlierChannels gives edition 10 to the jobs whose quantized products it makes more accurate.
	OutlierChannels bool

	// SizesAsIfUnnamed treats a batch, lanes and epochs that equal their defaults as unnamed, and lets the rate
	// follow any other named batch up to the default one. Otherwise a named batch gets the rate of a small job.
	SizesAsIfUnnamed bool
	// InheritsMetrics gives the metrics of the start model also to a job that restates its loss.
	InheritsMetrics bool
	// GroupsEndDefaults takes any job that names groups, optimizer, global_batch and lanes for a resolved one.
	GroupsEndDefaults bool
}

// Table returns the defaults of a version.
func (v Version) Table() Table {
	t := Table{DataRules: 4, TestFraction: 0.2, ValidationFraction: 0.1, GroupsEndDefaults: true}

	if v.since(Release07) {
		t.DataRules = 5
		t.TunesMuon = true
		t.CalibratesClasses = true
		t.Mixed = true
		t.LimitsMixed = true
	}

	if v.since(Release08) {
		t.DataRules = 6
		t.StratifiesValidation = true
		t.TestsAllColumns = true
		t.SizesAsIfUnnamed = true
		t.LimitsMixed = false
		t.InheritsMetrics = true
		t.OutlierChannels = true
		t.GroupsEndDefaults = false
	}
	return t
}

func (v Version) since(first Version) bool { return v == 0 || v >= first }
