// Package defaults defines the versioned default settings of jobs, and records where each setting of a job came from.
// Package resolve applies the defaults. A job whose settings have all been filled in is called resolved.
//
// Every job has one version, which is named after a release and stated in the job's version field. The version selects
// the job's defaults, its rules for reading data (package rules) and its numerics version (package edition). A new job
// gets the newest version. A hyperparameter search and a resolved job keep the version that they started with.
//
// # Changing a default
//
// Change the default's field of [Table] in the newest version, or add a version if the newest is already released. If
// the default is still a constant, first make it a field, with the old value in the first version.
// TestJobsResolveAsInTheirRelease in internal/jobs/resolve fails if a default changes without a new version.
package defaults

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// Version identifies the set of job defaults of one release. The zero value means Newest.
type Version int

// Each version is named after the release that introduced it.
const (
	Release06 Version = 1 + iota // also covers all releases before 0.6
	Release07
	Release08
	Release09
	Release010
	Release011
	Release012
	Release013

	Newest = Release013
)

// Releases returns the names of the versions, from Release06 on.
func Releases() []string { return []string{"0.6", "0.7", "0.8", "0.9", "0.10", "0.11", "0.12", "0.13"} }

// Release returns the name of the version, such as "0.9". A version that is too new for this program is treated as
// Newest.
func (v Version) Release() string { return Releases()[min(cmp.Or(v, Newest), Newest)-Release06] }

// Table holds the defaults that may differ between versions.
type Table struct {
	// Edition is the numerics version for jobs of this version. If a lower edition gives the same results for a job,
	// the job gets the lower edition, so that it can run on older workers.
	Edition int
	// NormalForm normalizes the text of a job once its defaults have been filled in, so that jobs with equal settings
	// have the same text and the same hash. Otherwise a job keeps the spelling that its author used.
	NormalForm bool

	// DataRules is the default of data.rules, the version of the rules for reading data. A job gets a version above
	// rules.Default only if its data need it.
	DataRules rules.Version
	// TestFraction and ValidationFraction are the fractions of the data that a job with "model: auto" holds out for
	// testing and for validation.
	TestFraction, ValidationFraction float64
	// StratifiesValidation preserves the class proportions in the held-out validation split, as in the test split.
	StratifiesValidation bool
	// TestsAllColumns widens the search for useless input columns. Text columns and file paths can be ignored too, and
	// columns that predict the target only in combination are kept. Otherwise only identifiers and rare categories are
	// tested against the target, one column at a time.
	TestsAllColumns bool
	// RegularizesTexts regularizes the text columns in the default model for a table, so that a useless text cannot
	// harm the model. Text columns are then not tested against the target, and a column of phrases with recurring words
	// also counts as text.
	RegularizesTexts bool
	// KeepsRepeatedPhrases reads a categorical column of phrases as text if it would otherwise be ignored because its
	// values are rare.
	KeepsRepeatedPhrases bool
	// GrowsInputs turns on start.grow when a job continues from an existing model and its table has values that are new
	// to that model. The setting extends the model's inputs to cover those values.
	GrowsInputs bool
	// RecordsZones sets data.zones, the time zones of a table's dates, in an automatically configured job.
	RecordsZones bool
	// SuitsWideTables adapts the defaults to tables with many columns. It sets data.other_columns, chooses a linear
	// model if there are few rows, and sets data.compact if there are many categories.
	SuitsWideTables bool
	// Preshuffles turns on the preshuffle setting, which shuffles the records while the dataset is prepared, if the
	// training data are larger than one shuffle window.
	Preshuffles bool
	// MeasuresBitDepth sets bit_depth for 16-bit images that use only the lower part of their value range.
	MeasuresBitDepth bool
	// MeasuresBlackLevel sets black_level for 16-bit images whose pixel values have a constant offset.
	MeasuresBlackLevel bool
	// ChecksLabels examines the class labels in the data. It sets skip_unlabeled if some records have no label, and
	// data.decoder if the names of image classes need Unicode normalization.
	ChecksLabels bool
	// MeasuresChats raises data.length if the conversations do not fit into the default sequence length.
	MeasuresChats bool
	// SharesPrefix sets shared_prefix if the records of a language model begin with the same tokens, and computing
	// these only once saves time.
	SharesPrefix bool

	// KeepsRelatedRows keeps the copies of a row, and the rows of one entity such as a patient, in the same split.
	KeepsRelatedRows bool
	// ObeysSplitColumn splits a table by the column that names the split of each row, if it has one.
	ObeysSplitColumn bool
	// TestsUnseenRows tests a continued model only on records that its starting model was not trained on. To make that
	// possible, held-out records are drawn by their content.
	TestsUnseenRows bool
	// ValidatesChoices holds out a validation set for early stopping and hyperparameter searches if the job has none.
	// Otherwise they choose by the test set.
	ValidatesChoices bool
	// MixesSortedData shuffles sorted data while the dataset is prepared, also if the job continues a small model.
	MixesSortedData bool
	// ReadsBothTexts gives both texts of a pair to a pretrained encoder, even if one of them is short or groups the rows
	// for the split.
	ReadsBothTexts bool
	// RefusesUnreadColumns rejects a job that gives a type to a column which the model that it continues cannot read.
	// Otherwise the type has no effect.
	RefusesUnreadColumns bool
	// KeepsWholeImages fits an oblong image into the model's input. Otherwise the image is cropped to its central square.
	KeepsWholeImages bool
	// SkipsMasks leaves out the segmentation masks that lie beside their photos in a folder of classes.
	SkipsMasks bool
	// UnifiesAutoJobs gives every job with "model: auto" the defaults of a command without a job file, such as a
	// forecaster's refit. Otherwise a job file, and so the submit method of the clients, must set model.auto.one_line.
	UnifiesAutoJobs bool
	// KnowsPrompts gives embedding models such as e5 and bge the prompts that they were trained with, although their
	// files do not state them.
	KnowsPrompts bool

	// SavesByTime leaves checkpoint.every unset in an automatically configured job, so that the workers schedule its
	// checkpoints by time and cost. Otherwise they are one epoch or 500 steps apart, whichever is longer.
	SavesByTime bool

	// TunesMuon chooses a learning rate, momentum settings and a schedule for the Muon optimizer if the job sets no
	// learning rate.
	TunesMuon bool
	// CalibratesClasses turns on temperature scaling for the kinds of classifiers that tend to be overconfident.
	CalibratesClasses bool
	// TunesThresholds turns on tune_thresholds for a multi-label classifier.
	TunesThresholds bool
	// JoinsLabelColumns treats several target columns of 0 and 1 as one multi-label target. Otherwise each gets its own
	// output.
	JoinsLabelColumns bool
	// RaisesBiasRate gives the biases of a linear multi-label classifier a higher learning rate than its weights.
	RaisesBiasRate bool

	// ReportsRankMetrics adds average_precision to the metrics of a table with a rare class, and spearman to those of a
	// fine-tuned regression.
	ReportsRankMetrics bool

	// Mixed allows mixed precision to be chosen for a job that does not set its precision.
	Mixed bool
	// LimitsMixed restricts the automatic choice of mixed precision as release 0.7 did. A pretrained model must belong
	// to one of six families, and a step must have many tokens. Otherwise a probe of the model's weights decides.
	LimitsMixed bool
	// MixesOwnLayers allows mixed precision for every transformer whose layers the user wrote. Otherwise such a job
	// gets it only if it is planned for a cluster.
	MixesOwnLayers bool
	// QuantizesFrozen allows the precision int8_training for a job that trains new layers on a frozen transformer.
	QuantizesFrozen bool
	// MixesConvolutions allows mixed precision for a network that consists mostly of wide convolutions, such as a ResNet.
	MixesConvolutions bool
	// GroupsOnlyVectors keeps matrices out of the default parameter groups of biases and norms. Without it, a
	// convolution whose name differs from a norm's only in a number is frozen with that norm, or gets no weight decay.
	GroupsOnlyVectors bool
	// SkipsUnreadPositions lets every mixed-precision job with sequence pooling skip the positions that the pooling
	// never reads. It does so by giving the job version 10 of the numerics (see edition.UnreadPositions). Otherwise
	// only jobs with outlier channels get that version.
	SkipsUnreadPositions bool

	// PlansStripes lets the multi-machine planner, which adapts the settings of a job to a cluster, assume that several
	// cores add up quantized gradients in parallel on links faster than 1 Gbit/s.
	PlansStripes bool

	// PlansStages lets the multi-machine planner assume that several cores add up quantized gradients even on links of
	// 1 Gbit/s or less, and that the all-gather of the Muon optimizer overlaps with its iterations.
	PlansStages bool

	// PlansPowersOfTwo lets the multi-machine planner also try the powers of two below the requested number of
	// machines.
	PlansPowersOfTwo bool

	// PlansCounters applies when the multi-machine planner enlarges the batch. The planner then also adjusts patience,
	// lr_decay and the settings that depend on a summed loss, and makes sure that enough steps remain.
	PlansCounters bool

	// PlansLanes lets the multi-machine planner give each machine several lanes (slices of the batch). If a machine
	// goes missing, its lanes can then be divided among the remaining machines.
	PlansLanes bool

	// PlansFineTuning lets the multi-machine planner choose int4 gradients, and Muon with a larger batch, for full
	// fine-tuning.
	PlansFineTuning bool

	// PlansLastEpoch applies when the multi-machine planner has raised the learning rate of a job with batch_norm. It
	// keeps the job from stopping early while that higher rate is in effect.
	PlansLastEpoch bool

	// CapsHeadRate applies when the multi-machine planner raises the learning rate of a fine-tuning job. It keeps the
	// rate of the new layers, which is high to begin with, from rising beyond a stable value.
	CapsHeadRate bool

	// PlansSpeeds lets "machines: all" record the speed of each worker if the workers differ in speed. Otherwise the
	// slow workers are left out.
	PlansSpeeds bool

	// PlansSmallerLanes lets the multi-machine planner split the batch into more lanes (slices of the batch) if a lane
	// would need too much memory. Otherwise that memory limits the batch.
	PlansSmallerLanes bool

	// PlansLastPass makes the multi-machine planner assume that only a worker's last pass over its lanes hides the
	// all-reduce. Otherwise it assumes that all passes do.
	PlansLastPass bool

	// PlansQuantizedAdapters lets the multi-machine planner assume that quantizing the gradients of LoRA does not slow
	// down a machine with many cores.
	PlansQuantizedAdapters bool

	// PlansFastest makes the multi-machine planner take the candidate with the lowest estimated time, on at least
	// workers.min machines. The size of a worker's passes then does not depend on the link either.
	PlansFastest bool

	// FinishesHeldRates makes a default model that uses Muon train for all of its epochs instead of stopping early. The
	// best epoch is still kept. The schedule of such a model holds the learning rate constant at first, and evaluations
	// are erratic until the rate falls.
	FinishesHeldRates bool

	// SizesAsIfUnnamed treats a batch size, number of lanes (batch slices) or number of epochs that equals its default
	// as if the user had not set it. Restating a default then changes nothing else.
	//
	// For any other explicit batch size, the learning rate scales with the batch size, up to the default batch size.
	// Without this option, an explicit batch size gets the learning rate of a small job.
	SizesAsIfUnnamed bool
	// InheritsMetrics lets a job inherit the metrics of its starting model even if the job states its loss again.
	InheritsMetrics bool
	// GroupsEndDefaults treats a job as fully configured if it sets all of the fields "groups", "optimizer",
	// "global_batch" and "lanes". Such a job gets no further defaults.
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

	if v.since(Release011) {
		t.CapsHeadRate = true
		t.SharesPrefix = true
		t.PlansSmallerLanes = true
		t.PlansLastPass = true
		t.PlansQuantizedAdapters = true
	}

	if v.since(Release012) {
		t.Edition = 14
		t.SavesByTime = true
		t.KeepsRelatedRows = true
		t.ObeysSplitColumn = true
		t.TestsUnseenRows = true
		t.ValidatesChoices = true
		t.MixesSortedData = true
		t.ReadsBothTexts = true
		t.RefusesUnreadColumns = true
		t.KeepsWholeImages = true
		t.SkipsMasks = true
		t.UnifiesAutoJobs = true
		t.DataRules = rules.CleanedChats
		t.KnowsPrompts = true
		t.TunesThresholds = true
		t.JoinsLabelColumns = true
		t.RaisesBiasRate = true
		t.MixesOwnLayers = true
		t.QuantizesFrozen = true
		t.MixesConvolutions = true
		t.PlansFastest = true
		t.GroupsOnlyVectors = true
		t.ReportsRankMetrics = true
	}
	return t
}

func (v Version) since(first Version) bool { return v == 0 || v >= first }
