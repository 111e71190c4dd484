package dataset

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// From these shares on, something is suspicious.
const (
	manyCut     = 0.01 // of the texts
	manyUnknown = 0.2  // of the tokens
)

// conclude completes a summary: what a model has to beat, and what is suspicious in each
// split and between them.
func (s *Summary) conclude(spec Spec, m *shard.Manifest) {
	if s.Forecast = summarizeForecast(m); s.Forecast == nil && (len(m.Input.Targets) > 0 || len(m.Fit.Target) > 1) {
		s.Baselines = s.columnBaselines()
	} else {
		s.Baseline = s.baseline()
	}
	s.Warnings = []Warning{}
	for _, p := range s.Parts() {
		for _, w := range p.warnings {
			if !slices.Contains(s.Warnings, w) { // both splits may be of one file
				s.Warnings = append(s.Warnings, w)
			}
		}
	}
	length := m.Planes[0].Count
	if o, ok := spec.Options.(*CSV); ok {
		warnDropped(s, o)
		length = o.withDefaults().Text.Length
	}
	splitFolders := s.warnSplitFolders(spec)
	s.warnText(length, m.Fit.Tokenizers)
	s.warnClasses()
	s.warnFew()
	for name, p := range s.Parts() {
		if !p.trained {
			s.compareColumns(name, p)
			if !splitFolders {
				s.compareClasses(name, p, spec)
			}
			s.compareRecords(name, p, spec)
		}
	}
}

func (s *Summary) add(field, file, format string, args ...any) {
	s.Warnings = append(s.Warnings, Warning{Field: "data." + field, File: file, Message: fmt.Sprintf(format, args...)})
}

// warnText warns of texts of which a network sees little.
func (s *Summary) warnText(length int, pretrained []shard.Tokenizer) {
	var all PartText
	for _, p := range s.Parts() {
		t := p.Text
		if t == nil {
			return
		}
		all.Texts, all.Cut, all.Longest = all.Texts+t.Texts, all.Cut+t.Cut, max(all.Longest, t.Longest)
		if float64(t.Unknown) > manyUnknown*float64(t.Tokens) {
			s.add("vocabulary", p.File, "%d of %d tokens are not in the vocabulary; raise vocabulary, or train on texts like these", t.Unknown, t.Tokens)
		}
	}
	if s.Format == languageFormat().Name { // it has its own warnings
		return
	}
	if len(pretrained) > 0 && all.Cut > 0 {
		s.add("length", s.Train.File, "%d of %d texts are truncated to %d tokens, the longest has %d; length sets the limit, up to the model's maximum",
			all.Cut, all.Texts, pretrained[0].Length, all.Longest)
	} else if float64(all.Cut) > manyCut*float64(all.Texts) {
		s.add("length", s.Train.File, "%d of %d texts have more than %d tokens and are cut, the longest has %d; set length: %d to read all",
			all.Cut, all.Texts, length, all.Longest, all.Longest)
	}
}

// warnClasses warns of classes with too few training records to learn from, and of a target
// that is always the same.
func (s *Summary) warnClasses() {
	var rare []string
	for _, c := range s.Train.Classes {
		if c.Count < minRows {
			rare = append(rare, fmt.Sprintf("%q has %d", c.Name, c.Count))
		}
		if c.Count == s.Train.Records {
			s.add("train", s.Train.File, "all records have the class %q, so that there is nothing to learn; add records of others", c.Name)
			return
		}
	}
	if t := s.Train.target(); t != nil && t.Low != nil && *t.Low == *t.High {
		s.add("target", s.Train.File, "is %v in all records, so that there is nothing to learn; is it the right column?", *t.Low)
	}
	if len(rare) == 0 {
		return
	}
	s.add("train", s.Train.File, "few records of a class: %s; add some, or leave the class out", firstThree(rare))
}

// firstThree lists up to three items, and counts the others.
func firstThree(items []string) string {
	if len(items) > 3 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:3], ", "), len(items)-3)
	}
	return strings.Join(items, ", ")
}

// warnFew warns of results that say little, as they are of few records.
func (s *Summary) warnFew() {
	for name, p := range s.Parts() {
		if !p.trained && p.Records < minRows {
			s.add(name, p.File, "has only %s in this set, so that its results are a matter of chance; add some, or set aside a larger fraction", wording.Plural(int(p.Records), "record"))
		}
	}
}

// The thresholds of the warning about records that are also training records.
const (
	minShared         = 0.01 // fraction of the split
	minSharedByChance = 0.05 // the same where inputs can repeat by chance
	sparseInputs      = 100  // possible inputs per training record, from which they hardly do
)

// compareColumns warns of columns whose data are of another kind in the split called name
// than in the training data.
func (s *Summary) compareColumns(name string, p *Part) {
	for _, c := range p.Columns {
		i := slices.IndexFunc(s.Train.Columns, func(t PartColumn) bool { return t.Name == c.Name })
		if i < 0 {
			s.add(name, p.File, "column %q is not in the training set and is left out", c.Name)
			continue
		}
		train := s.Train.Columns[i]
		if train.Low == nil || c.Mean == nil || c.Role == "target" && s.Forecast != nil && s.Forecast.Scaling == scalingWindow {
			continue
		}
		if span := *train.High - *train.Low; *c.Mean > *train.High+span || *c.Mean < *train.Low-span {
			s.add(name, p.File, "column %q goes from %v to %v, but from %v to %v in the training set; is it in another unit?",
				c.Name, *c.Low, *c.High, *train.Low, *train.High)
		}
	}
}

// compareClasses warns of classes that are trained, but not in the split called name.
func (s *Summary) compareClasses(name string, p *Part, spec Spec) {
	files := spec.Test
	if name == "validation" {
		files = spec.Validation
	}
	h := spec.holdout()
	var missing []string
	for i, c := range s.Train.Classes {
		if c.Count >= minRows && i < len(p.Classes) && p.Classes[i].Count == 0 {
			missing = append(missing, fmt.Sprintf("%q", c.Name))
		}
	}
	subject, pronoun := "class %s is", "it"
	if len(missing) > 1 {
		subject, pronoun = "classes %s are", "them"
	}
	switch subject = fmt.Sprintf(subject, firstThree(missing)); {
	case len(missing) == 0:
	case files.heldOut() && canStratify(spec.Format) && !files.Stratify && h.group+h.time == "":
		s.add(name+".stratify", p.File, "%s not in the %s set; set stratify: true", subject, name)
	default:
		s.add(name, p.File, "%s not in the %s set; add records of %s", subject, name, pronoun)
	}
}

// canStratify reports whether a fraction of a format can take the same share of each class.
func canStratify(name string) bool {
	has := func(fields []nn.Field, name string) int {
		return slices.IndexFunc(fields, func(f nn.Field) bool { return f.Name == name })
	}
	for _, f := range formats() {
		if f.Name == name {
			return has(f.Fields[has(f.Fields, "test")].Fields, "stratify") >= 0
		}
	}
	return false
}

// compareRecords warns of records whose inputs a network has seen in training. In a table whose
// columns can express few different rows, some repeat by chance; the warning then needs more
// shared records than the repeats within the training set explain.
func (s *Summary) compareRecords(name string, p *Part, spec Spec) {
	train := s.Train
	shared := p.inputs.Overlap(&train.inputs)
	byChance := train.distinctInputs > 0 && train.distinctInputs < sparseInputs*float64(train.Records) && !maps.Equal(p.inputs.Counts, train.inputs.Counts)
	if shared < minShared || byChance && (p.Records < minRows || shared <= minSharedByChance || shared <= 2*train.inputs.Repeated()) {
		return
	}
	count := fmt.Sprintf("%.0f", shared*float64(p.Records))
	if p.inputs.Limit > 0 || train.inputs.Limit > 0 {
		count = "about " + count
	}
	files := spec.Test
	if name == "validation" {
		files = spec.Validation
	}
	remedy := "remove them from one of the sets"
	if files.Fraction > 0 || files.Folds > 0 {
		remedy = "remove the duplicates"
	}
	if _, table := spec.Options.(*CSV); table && files.heldOut() && spec.holdout().group+spec.holdout().time == "" {
		remedy += fmt.Sprintf(", or keep related rows in one split with %s.group: COLUMN", name)
	}
	s.add(name, p.File, "%s of %d %s records (%.0f %%) have the inputs of a training record, so the result will look too good; %s", count, p.Records, name, 100*shared, remedy)
}

// The bounds of a WarningLog.
const (
	maxWarnings         = 10
	maxWarningsPerField = 3
)

// WarningLog collects the warnings of many records. It keeps the first three of each column, ten
// in all, and counts the rest. The zero value is empty.
type WarningLog struct {
	kept     []Warning
	perField map[string]int
	omitted  int
}

// Add adds the warnings of a record.
func (l *WarningLog) Add(warnings ...Warning) {
	for _, w := range warnings {
		if len(l.kept) == maxWarnings || l.perField[w.Field] == maxWarningsPerField {
			l.omitted++
			continue
		}
		if l.perField == nil {
			l.perField = map[string]int{}
		}
		l.perField[w.Field]++
		l.kept = append(l.kept, w)
	}
}

// Warnings returns the warnings that were kept, then one that counts the others, if any.
func (l *WarningLog) Warnings() []Warning {
	out := slices.Clone(l.kept)
	if l.omitted > 0 {
		out = append(out, Warning{Field: "data", File: out[0].File, Message: wording.Plural(l.omitted, "more warning") + " not shown"})
	}
	return out
}

// mostlyUnknown returns a message if more than half of the tokens are unknown, or "".
func mostlyUnknown(unknown, tokens int64) string {
	if 2*unknown <= tokens {
		return ""
	}
	return fmt.Sprintf("%d of %d tokens are not in the vocabulary; check the language and encoding of the text", unknown, tokens)
}
