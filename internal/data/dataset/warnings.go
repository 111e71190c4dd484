package dataset

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These are the fractions above which truncated texts and unknown tokens get a warning.
const (
	manyCut     = 0.01 // the fraction of texts that are truncated
	manyUnknown = 0.2  // the fraction of tokens that are not in the vocabulary
)

// conclude completes a summary after all splits have been read. It computes the baselines, and adds the warnings about
// each split and about differences between the splits.
func conclude(s *Summary, spec Spec, m *shard.Manifest) {
	s.Forecast = summarizeForecast(m)
	if b := labelColumnsBaseline(s, spec); b != nil {
		s.Baseline = b
	} else if s.Forecast == nil && (len(m.Input.Targets) > 0 || len(m.Fit.Target) > 1) {
		s.Baselines = columnBaselines(s)
	} else {
		s.Baseline = baselineOf(s)
	}
	var splits []*Part
	for _, p := range s.Parts() {
		splits = append(splits, p)
	}
	// Begin with the warnings that were collected while the splits were read. A warning that several splits have is
	// listed only once.
	s.Warnings = append([]Warning{}, language.Warnings(splits)...)
	once := core.NewSplitWarnings(&s.Warnings)
	for name, p := range s.Parts() {
		for _, w := range core.NotesOf(p).Warnings {
			once.Add(name, core.NotesOf(p).Topics[w], w)
		}
	}
	length := m.Planes[0].Count
	if o, ok := spec.Options.(*CSV); ok {
		warnDropped(s, o)
		length = tables.WithDefaults(o).Text.Length
	}
	concludeBitDepth(s, spec)
	splitFolders := warnSplitFolders(s, spec)
	warnText(s, once, length, m.Fit.Tokenizers)
	warnClasses(s, spec)
	warnFew(s, once)
	// Compare each held-out split with the training split.
	for name, p := range s.Parts() {
		if !core.NotesOf(p).Trained {
			compareColumns(s, once, name, p)
			if !splitFolders {
				compareClasses(s, once, name, p, spec)
			}
			compareRecords(s, once, name, p, spec)
		}
	}
}

func addWarning(s *Summary, field, file, format string, args ...any) {
	s.Warnings = append(s.Warnings, warningf(field, file, format, args...))
}

func warningf(field, file, format string, args ...any) Warning {
	return Warning{Field: "data." + field, File: file, Message: fmt.Sprintf(format, args...)}
}

// warnText adds warnings if the network would see little of the texts, because many tokens are unknown or many texts
// are truncated.
func warnText(s *Summary, once *core.SplitWarnings, length int, pretrained []shard.Tokenizer) {
	var all PartText
	for name, p := range s.Parts() {
		t := p.Text
		if t == nil {
			return
		}
		all.Texts, all.Cut, all.Longest = all.Texts+t.Texts, all.Cut+t.Cut, max(all.Longest, t.Longest)

		// Held-out texts often contain new words, such as names. If the vocabulary already has every training token and
		// the split comes from the training file, the user can do nothing about that, so do not warn.
		full := s.Train.Text != nil && s.Train.Text.Unknown > 0
		if float64(t.Unknown) > manyUnknown*float64(t.Tokens) && (full || p.File != s.Train.File) {
			advice := "train on texts like these"
			if full {
				advice = "increase data.vocabulary, or " + advice
			}
			amount := fmt.Sprintf("%d of %d tokens", t.Unknown, t.Tokens)
			once.Add(name, core.Topic{Kind: "unknown tokens", Amount: amount},
				warningf("vocabulary", p.File, "%s are not in the vocabulary; unless they are names, numbers or codes, %s", amount, advice))
		}
	}
	if s.Format == language.Format().Name { // Format language reports truncated texts itself.
		return
	}
	if len(pretrained) > 0 && all.Cut > 0 {
		addWarning(s, "length", s.Train.File, "%d of %d texts are truncated to %d tokens (the longest has %d); you can increase data.length up to the model's maximum",
			all.Cut, all.Texts, pretrained[0].Length, all.Longest)
	} else if float64(all.Cut) > manyCut*float64(all.Texts) {
		addWarning(s, "length", s.Train.File, "%d of %d texts have more than %d tokens and are truncated (the longest has %d); use %s to keep them whole",
			all.Cut, all.Texts, length, all.Longest, remedy.Set("data.length", all.Longest))
	}
}

// warnClasses adds warnings about classes with too few training records to learn from, and about a constant target.
// Records that a stratified validation split has taken still count towards their class, so that the split alone does
// not make a class rare.
func warnClasses(s *Summary, spec Spec) {
	heldOut := map[string]int64{}
	if spec.Validation.Stratify && s.Validation != nil {
		for _, c := range s.Validation.Classes {
			heldOut[c.Name] = c.Count
		}
	}

	var rare, names []string
	for _, c := range s.Train.Classes {
		names = append(names, c.Name)
		if c.Count+heldOut[c.Name] < core.MinRows {
			rare = append(rare, fmt.Sprintf("%q has %d", c.Name, c.Count))
		}
		if c.Count == s.Train.Records {
			addWarning(s, "train", s.Train.File, "all records have the class %q, so there is nothing to learn; add records of other classes", c.Name)
			return
		}
	}
	if t := targetOf(s.Train); t != nil && t.Low != nil && *t.Low == *t.High {
		addWarning(s, "target", s.Train.File, "the target is %v in all records, so there is nothing to learn; check that it is the right column", *t.Low)
	}
	if inventory.MayHaveNoLabel(names) && Has(spec.Format, "skip_unlabeled") {
		addWarning(s, "skip_unlabeled", s.Train.File, "-1 is trained as a class; if it means no label, use %s", remedy.SetInEdition("data.skip_unlabeled", true, 12))
	}
	if len(rare) == 0 {
		return
	}
	addWarning(s, "train", s.Train.File, "some classes have very few records: %s; add more records, or remove these classes", firstThree(rare))
}

// firstThree joins up to three items, and appends the number of the remaining ones.
func firstThree(items []string) string {
	if len(items) > 3 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:3], ", "), len(items)-3)
	}
	return strings.Join(items, ", ")
}

// warnFew adds a warning for each held-out split that has too few records for meaningful metrics.
func warnFew(s *Summary, once *core.SplitWarnings) {
	for name, p := range s.Parts() {
		if !core.NotesOf(p).Trained && p.Records < core.MinRows {
			amount := wording.Plural(int(p.Records), "record")
			once.Add(name, core.Topic{Kind: "few records", Amount: amount},
				warningf(name, p.File, "this split has only %s, so its metrics are unreliable; add more records, or hold out a larger fraction", amount))
		}
	}
}

// These thresholds control the warning about held-out records that also occur in the training set.
const (
	// minShared is the smallest fraction of held-out records that must also occur in the training set to get a warning.
	minShared = 0.01
	// minSharedByChance is the higher threshold that applies if different records can have identical inputs by chance.
	minSharedByChance = 0.05
	// Identical inputs are unlikely to occur by chance if the columns allow at least sparseInputs distinct inputs per
	// training record.
	sparseInputs = 100
)

// compareColumns adds warnings about the columns of the held-out split p that do not match the training data. These are
// columns that the training set lacks, and columns whose values are far outside the training range.
func compareColumns(s *Summary, once *core.SplitWarnings, name string, p *Part) {
	trained := map[string]int{}
	for i, c := range slices.Backward(s.Train.Columns) {
		trained[c.Name] = i
	}

	outside, wide := 0, len(p.Columns) > defaults.WideColumns
	for _, c := range p.Columns {
		i, ok := trained[c.Name]
		if !ok {
			once.Add(name, core.Topic{}, warningf(name, p.File, "column %q is not in the training set and is left out", c.Name))
			continue
		}
		train := s.Train.Columns[i]
		if train.Low == nil || c.Mean == nil || c.Role == "target" && s.Forecast != nil && s.Forecast.Scaling == core.ScalingWindow {
			continue
		}
		span := *train.High - *train.Low
		// Skip an input of a time series that is constant in training, because it already gets a warning of its own.
		if span == 0 && c.Role != "target" && s.Forecast != nil {
			continue
		}
		// Skip constant columns in very wide tables, where they are normal. For example, many genes are rarely
		// expressed.
		if wide && span == 0 {
			continue
		}
		if *c.Mean > *train.High+span || *c.Mean < *train.Low-span {
			outside++
			if wide && outside > tables.MaxWarnedColumns {
				continue
			}
			values := fmt.Sprintf("from %v to %v", *c.Low, *c.High)
			once.Add(name, core.Topic{Kind: "range of " + c.Name, Amount: values},
				warningf(name, p.File, "column %q ranges %s, but from %v to %v in the training set; check that both use the same unit", c.Name, values, *train.Low, *train.High))
		}
	}
	if more := outside - tables.MaxWarnedColumns; wide && more > 0 {
		addWarning(s, name, p.File, "%d more columns are far outside their range in the training set", more)
	}
}

// compareClasses adds a warning about classes that occur in the training set, but not in the held-out split p.
func compareClasses(s *Summary, once *core.SplitWarnings, name string, p *Part, spec Spec) {
	files := spec.Test
	if name == "validation" {
		files = spec.Validation
	}
	h := spec.holdout()
	var missing []string
	for i, c := range s.Train.Classes {
		if c.Count >= core.MinRows && i < len(p.Classes) && p.Classes[i].Count == 0 {
			missing = append(missing, fmt.Sprintf("%q", c.Name))
		}
	}
	subject, pronoun := "class %s is", "it"
	if len(missing) > 1 {
		subject, pronoun = "classes %s are", "them"
	}
	subject = fmt.Sprintf(subject, firstThree(missing))
	switch {
	case len(missing) == 0:
	case core.HeldOut(files) && canStratify(spec.Format) && !files.Stratify && h.Group+h.Time == "":
		// Do not merge this warning with the same warning for the other held-out split, because each split has its own
		// stratify setting.
		addWarning(s, name+".stratify", p.File, "%s not in the %s set; use %s", subject, name, remedy.Set("data."+name+".stratify", true))
	default:
		once.Add(name, core.Topic{Kind: "absent classes", Amount: firstThree(missing)}, warningf(name, p.File, "%s not in the %s set; add records of %s", subject, name, pronoun))
	}
}

// canStratify reports whether the named format supports stratified splits.
func canStratify(name string) bool {
	has := func(fields []nn.Field, name string) int {
		return slices.IndexFunc(fields, func(f nn.Field) bool { return f.Name == name })
	}
	for _, f := range sharedFormats() {
		if f.Name == name {
			return has(f.Fields[has(f.Fields, "test")].Fields, "stratify") >= 0
		}
	}
	return false
}

// hasTransparency reports whether any image of a split has transparent pixels.
func hasTransparency(p *Part) bool { return p.Pictures != nil && p.Pictures.Transparent > 0 }

// compareRecords adds a warning if records of the held-out split p have the same inputs as training records, because
// the metrics would then look too good.
//
// Some tables have such repeats by chance, because their columns allow only a few distinct rows, or because ignored
// name columns show that the records differ. For those tables, the overlap must be larger than the repeats within the
// training set would explain.
func compareRecords(s *Summary, once *core.SplitWarnings, name string, p *Part, spec Spec) {
	train, inputs := core.NotesOf(s.Train), &core.NotesOf(p).Inputs
	shared := inputs.Overlap(&train.Inputs)
	names := &core.NotesOf(p).Names
	namesDiffer := len(names.Counts) > 1 && len(train.Names.Counts) > 1 && names.Overlap(&train.Names) < shared/2
	fewInputs := train.DistinctInputs > 0 && train.DistinctInputs < sparseInputs*float64(s.Train.Records)
	byChance := (fewInputs || namesDiffer) && !maps.Equal(inputs.Counts, train.Inputs.Counts)
	if shared < minShared || byChance && (p.Records < core.MinRows || shared <= minSharedByChance || shared <= 2*train.Inputs.Repeated()) {
		return
	}
	count := fmt.Sprintf("%.0f", shared*float64(p.Records))
	if inputs.Limit > 0 || train.Inputs.Limit > 0 {
		count = "about " + count
	}
	files := spec.Test
	if name == "validation" {
		files = spec.Validation
	}
	advice := "remove them from one of the sets"
	if files.Fraction > 0 || files.Folds > 0 {
		advice = "remove the duplicates"
	}
	if h := spec.holdout(); spec.hooks().Groups && core.HeldOut(files) && h.Group+h.Time == "" && h.Copies != core.CopiesTogether {
		advice += ", or keep them in one split with " + remedy.Set("data."+name+".copies", core.CopiesTogether)
	}
	if hasTransparency(s.Train) && hasTransparency(p) {
		background, opposite := "white", "black"
		if spec.hooks().BlackBackground {
			background, opposite = opposite, background
		}
		advice += fmt.Sprintf(". Different files can also give the same input, because transparent areas are filled with %[1]s. "+
			"If %[1]s drawings vanish on it, use %[2]s", background, remedy.Set(spec.hooks().PixelFields+"background", opposite))
	}
	once.Add(name, core.Topic{Kind: "trained inputs", Amount: fmt.Sprintf("%s of %d records", count, p.Records)},
		warningf(name, p.File, "%s of %d %s records (%.0f %%) have the same inputs as a training record, so the result will look too good; %s", count, p.Records, name, 100*shared, advice))
}
