// Package defaults has the table of the versions of jobs, and the record of what a job has got from its version.
// Package resolve applies them.
//
// A version is named after its release, in the field version of a job. It decides the job's defaults, its rules for
// data, and its edition. A new job gets the newest version. A search and a resolved job keep the one that they began with.
//
// # Changing a default
//
// Give its field of [Table] another value in the newest version, or in a new version if that one is released. A
// default that is still a constant first becomes a field, with its old value in the first version.
// TestJobsResolveAsInTheirRelease in internal/resolve notices a change that lacks a version.
package defaults

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// Version is a set of defaults. The zero value means Newest.
type Version int

// The versions, by the release that has them.
const (
	Release06 Version = 1 + iota // and all earlier ones
	Release07
	Release08
	Release09
	Release010
	Release011

	Newest = Release011
)

// Releases returns the names of the versions, from Release06 on.
func Releases() []string { return []string{"0.6", "0.7", "0.8", "0.9", "0.10", "0.11"} }

// Release returns the name of a version. One that this program does not know counts as Newest.
func (v Version) Release() string { return Releases()[min(cmp.Or(v, Newest), Newest)-Release06] }

// Table holds the defaults that may differ between versions.
type Table struct {
	// Edition has the numerics of the version. A job that a lower edition computes alike gets that, and so runs on older workers.
	Edition int
	// NormalForm gives one text, and so one hash, to all resolved jobs with equal settings. Otherwise they keep their spelling.
	NormalForm bool

	// DataRules is data.rules. A job gets a version above rules.Default only if its data need it.
	DataRules rules.Version
	// TestFraction and ValidationFraction are held out of the data of an automatic job.
	TestFraction, ValidationFraction float64
	// StratifiesValidation keeps the proportions of classes in that validation split, as in the test split.
	StratifiesValidation bool
	// TestsAllColumns also ignores useless texts and paths of files, and keeps columns that matter only together.
	// Otherwise only identifiers and rare categories are tested against the target, each alone.
	TestsAllColumns bool
	// RegularizesTexts keeps a useless text from harming the default model of a table. Texts are then not tested against the
	// target, and phrases with recurring words are texts too.
	RegularizesTexts bool
	// KeepsRepeatedPhrases makes a text of a category of phrases that would be ignored for its rare values.
	KeepsRepeatedPhrases bool
	// GrowsInputs sets start.grow for a table with values that its start model cannot tell apart.
	GrowsInputs bool
	// RecordsZones sets data.zones for the dates of an automatic job's table.
	RecordsZones bool
	// SuitsWideTables sets data.other_columns for many columns, a linear model if they have few rows, and
	// data.compact for many categories.
	SuitsWideTables bool
	// Preshuffles sets preshuffle for training data that exceed a shuffle window.
	Preshuffles bool
	// MeasuresBitDepth sets bit_depth for dim 16-bit images.
	MeasuresBitDepth bool
	// MeasuresBlackLevel sets black_level for 16-bit images with an offset.
	MeasuresBlackLevel bool
	// ChecksLabels sets decoder and skip_unlabeled for the classes that need them.
	ChecksLabels bool
	// MeasuresChats raises data.length for conversations that do not fit the usual one.
	MeasuresChats bool

	// TunesMuon gives a rate, running means and a schedule to Muon, if the job names no rate.
	TunesMuon bool
	// CalibratesClasses gives a temperature to classifiers that tend to be overconfident.
	CalibratesClasses bool

	// Mixed allows mixed precision as a default.
	Mixed bool
	// LimitsMixed keeps it to six families of models and to steps of many tokens, instead of probing the weights.
	LimitsMixed bool
	// SkipsUnreadPositions gives edition 10 also to a job without outlier channels, if edition.UnreadPositions touches it.
	SkipsUnreadPositions bool

	// PlansStripes lets a plan count the cores that sum quantized gradients on links above 1 Gbit/s.
	PlansStripes bool

	// PlansStages lets it count them on slower links too, and count the overlap of Muon's all-gather with its iterations.
	PlansStages bool

	// PlansPowersOfTwo lets a plan for any number of machines try the powers of two below it.
	PlansPowersOfTwo bool

	// PlansCounters lets a plan with a larger batch also adjust patience, lr_decay and what depends on a summed loss, and keep enough steps.
	PlansCounters bool

	// PlansLanes lets a plan give each machine several lanes, so that the others can divide those of a missing one.
	PlansLanes bool

	// PlansFineTuning lets a plan for full fine-tuning choose int4 gradients, and Muon with a larger batch.
	PlansFineTuning bool

	// PlansLastEpoch keeps a job with batch_norm from stopping early while its plan has raised the learning rate.
	PlansLastEpoch bool

	// PlansSpeeds lets "machines: all" name the speeds of uneven workers. Otherwise it leaves out the slow ones.
	PlansSpeeds bool

	// FinishesHeldRates keeps a default model whose schedule holds its rate from stopping early.
	FinishesHeldRates bool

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
	t := Table{Edition: edition.First, DataRules: 4, TestFraction: 0.2, ValidationFraction: 0.1, GroupsEndDefaults: true}

	if v.since(Release07) {
		t.DataRules = 5
		t.TunesMuon = true
		t.CalibratesClasses = true
		t.Mixed = true
		t.LimitsMixed = true
	}

	if v.since(Release08) {
		t.Edition = 10
		t.DataRules = 6
		t.StratifiesValidation = true
		t.TestsAllColumns = true
		t.SizesAsIfUnnamed = true
		t.LimitsMixed = false
		t.InheritsMetrics = true
		t.GroupsEndDefaults = false
	}

	if v.since(Release09) {
		t.PlansStripes = true
		t.PlansPowersOfTwo = true
		t.NormalForm = true
		t.RegularizesTexts = true
		t.Preshuffles = true
		t.MeasuresBitDepth = true
		t.DataRules = 7
		t.MeasuresChats = true
		t.PlansCounters = true
		t.FinishesHeldRates = true
		t.SkipsUnreadPositions = true
	}

	if v.since(Release010) {
		t.MeasuresBlackLevel = true
		t.ChecksLabels = true
		t.KeepsRepeatedPhrases = true
		t.GrowsInputs = true
		t.RecordsZones = true
		t.SuitsWideTables = true
		t.PlansStages = true
		t.PlansLanes = true
		t.PlansSpeeds = true
		t.PlansFineTuning = true
		t.PlansLastEpoch = true
	}
	return t
}

func (v Version) since(first Version) bool { return v == 0 || v >= first }
