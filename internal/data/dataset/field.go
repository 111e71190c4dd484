package dataset

import "github.com/lockstep-ml/lockstep/pkg/nn"

// Field describes a setting of a format.
//
// Deprecated: Catalogue describes formats with nn.Field.
type Field struct {
	Name string `json:"name"`
	// Type is one of text, integer, number, boolean, texts (a string or a list of strings), integers, numbers (a number
	// or a list of numbers), map (from string to string) and files.
	Type     string `json:"type"`
	Default  any    `json:"default,omitempty"`
	Required bool   `json:"required,omitempty"`
	// Choices lists the valid values of a text field, or of the entries of a map. If it is empty, any value is valid.
	Choices []string `json:"choices,omitempty"`
	// Keys lists the valid keys of a field of type files.
	Keys []string `json:"keys,omitempty"`
	// Min and Max are the bounds of an integer or a number. They apply only if Min < Max.
	Min     float64 `json:"min,omitempty"`
	Max     float64 `json:"max,omitempty"`
	Summary string  `json:"summary"`
}

// Format is one entry of the catalogue of formats.
//
// Deprecated: Catalogue describes formats as nn.Entry.
type Format struct {
	Name    string  `json:"name"`
	Summary string  `json:"summary"`
	Fields  []Field `json:"fields"`
}

// Formats returns all formats, by name.
//
// Deprecated: use Catalogue.
func Formats() []Format {
	var all []Format
	for _, f := range formats() {
		old := Format{Name: f.Name, Summary: f.Summary}
		for _, field := range f.Fields {
			old.Fields = append(old.Fields, oldField(field))
		}
		all = append(all, old)
	}
	return all
}

func oldField(f nn.Field) Field {
	old := Field{Name: f.Name, Type: f.Type, Default: f.Default, Required: f.Required, Choices: f.Values, Summary: f.Summary}
	if f.Min != nil && f.Max != nil {
		old.Min, old.Max = *f.Min, *f.Max
	}
	if f.Type == nn.TypeMapping {
		old.Type = "files"
	}
	for _, part := range f.Fields {
		old.Keys = append(old.Keys, part.Name)
	}
	return old
}
