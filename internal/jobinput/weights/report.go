package weights

import (
	"fmt"
	"slices"
	"strings"
)

// Report describes which tensors were loaded from a job's start.weights file and which were not.
type Report struct {
	// File is the path of the file as written in the job, and SHA256 is the file's hex checksum.
	File   string `json:"file"`
	SHA256 string `json:"sha256"`
	// OldestReader is the oldest release that can read the file, or "" if the file names none.
	OldestReader string `json:"-"`
	// Started lists the network's tensors that are loaded from the file. Drawn lists those that are initialized
	// randomly. Both lists are in the model's order.
	Started []string `json:"started"`
	Drawn   []string `json:"drawn"`
	// Unused lists the file's tensors that the network does not have or that the job skips. It uses their names in the
	// file, before renaming.
	Unused []string `json:"unused"`
	// Merged lists the layers whose LoRA adapters from the file were merged into their weights. That happens if the
	// network's layer has no adapter, or has one with a different rank or scale.
	Merged []string `json:"merged,omitempty"`
	// NewInputs is the number of words or columns in the data that the file was not trained on, and NewClasses lists
	// the new classes. A new word starts as the unknown token, a new column with zero weights, and a new class as the
	// mean of the other classes.
	NewInputs  int      `json:"new_inputs,omitempty"`
	NewClasses []string `json:"new_classes,omitempty"`
	// NewFeatures is the number of features and tokens that start.grow adds to the inputs.
	NewFeatures int `json:"new_features,omitempty"`
	// Unmapped lists the embeddings that were loaded from the file without a vocabulary, so that it is unknown which
	// token each row belongs to.
	Unmapped []string `json:"unmapped,omitempty"`
}

// Warning returns a warning for the user if embeddings were loaded without a vocabulary (see Report.Unmapped).
// Otherwise it returns "".
func (r *Report) Warning() string {
	if r == nil || len(r.Unmapped) == 0 {
		return ""
	}
	return fmt.Sprintf("%s does not record which token each row of %s belongs to, so the embeddings probably end up with the wrong tokens; "+
		"name the vocabulary file in start.vocabulary, or add the embedding to start.skip", r.File, abbreviate(r.Unmapped))
}

// Lines returns the report as lines of text.
func (r *Report) Lines() []string {
	lines := []string{fmt.Sprintf("start: %d of %d tensors of the network come from %s", len(r.Started), len(r.Started)+len(r.Drawn), r.File)}
	if len(r.Merged) > 0 {
		lines = append(lines, fmt.Sprintf("start: the LoRA adapters of %s are merged into the weights of %d layers", r.File, len(r.Merged)))
	}
	drawn := slices.DeleteFunc(slices.Clone(r.Drawn), func(name string) bool { return strings.HasSuffix(name, loraA) || strings.HasSuffix(name, loraB) })
	if n := len(r.Drawn) - len(drawn); n > 0 {
		lines = append(lines, fmt.Sprintf("start: %d tensors are new LoRA adapters, which have no effect at first", n))
	}
	if len(drawn) > 0 {
		lines = append(lines, "start: not in the file, so they start from random values: "+abbreviate(drawn))
	}
	if len(r.Unused) > 0 {
		lines = append(lines, "start: in the file but not used: "+abbreviate(r.Unused))
	}
	if r.NewInputs > 0 {
		lines = append(lines, fmt.Sprintf("start: %d words of the data are not known to %s; they start as unknown words", r.NewInputs, r.File))
	}
	if r.NewFeatures > 0 {
		lines = append(lines, fmt.Sprintf("start: the inputs grow by %d features for new words, categories and ranges, which have no effect at first", r.NewFeatures))
	}
	if len(r.NewClasses) > 0 {
		lines = append(lines, fmt.Sprintf("start: classes that %s does not have start as the mean of the others: %s", r.File, abbreviate(r.NewClasses)))
	}
	return lines
}

// maxListedNames is the maximum number of names that a message lists.
const maxListedNames = 12

func abbreviate(names []string) string {
	switch n := len(names); {
	case n == 0:
		return "none"
	case n > maxListedNames:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedNames], ", "), n-maxListedNames)
	}
	return strings.Join(names, ", ")
}
