package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// block is one generated part of a page.
type block struct{ name, text string }

// row describes one field of a job file, as one item of a list in the reference.
type row struct {
	name, kind, notes, summary string
	main                       bool // main is true if the field is required or has a short form.
}

// pages returns the generated blocks of each page, by its path from docs/reference/job.
func pages() map[string][]block {
	return map[string][]block{
		"fields.md":     {{"fields", list(rows("", job.Schema()))}},
		"../data.md":    {{"files", list(rows("", splitFields()))}},
		"formats.md":    {{"formats", entries("format")}, {"mappings", list(mappingRows())}},
		"augment.md":    {{"augmentations", entries("augmentation")}},
		"model.md":      {{"every layer", list(rows("", schema.LayerFields()))}, {"blocks", entries("block")}},
		"layers.md":     {{"layers", entries("layer")}, {"activations", entries("activation")}},
		"loss.md":       {{"losses", entries("loss")}},
		"optimizer.md":  {{"optimizers", entries("optimizer")}},
		"schedule.md":   {{"schedules", entries("schedule")}},
		"evaluation.md": {{"metrics", entries("metric")}},
		"recipe.md":     {{"recipes", entries("recipe")}},
	}
}

// entries returns the Markdown for all entries of one class in the job catalogue, such as all layers or all losses.
func entries(class string) string {
	var b strings.Builder
	seen := firstUses{}
	for _, e := range (job.Reader{}).Catalogue() {
		if e.Class != class {
			continue
		}
		name, fields := e.Name, e.Fields
		if class == nn.TypeFormat {
			name, fields = "format: "+name, withoutParts(fields)
			if e.Name == "table" { // The table format has the same fields as csv, so do not repeat them.
				fields = nil
			}
		}
		fmt.Fprintf(&b, "\n**`%s`** %s.%s\n\n%s", name, e.Summary, shapes(e), list(seen.shorten(e.Name, rows("", fields))))
	}
	return strings.ReplaceAll(b.String(), "\n\n\n", "\n\n")
}

// firstUses maps each field description to the name of the first catalogue entry that contains it.
type firstUses map[row]string

// shorten avoids repeating field descriptions that an earlier entry of the job catalogue, such as a layer, has already
// documented. It replaces each run of repeated rows with a single row that refers to the earlier entry.
//
// If only a field's summary is repeated, the field keeps its type and default. A field that is required or has a short
// form keeps its whole row. The order of the rows is preserved, because summaries may refer to that order.
func (seen firstUses) shorten(entry string, rows []row) []row {
	var out []row
	for _, r := range rows {
		first, firstSummary := seen.note(r, entry), seen.note(row{name: r.name, summary: r.summary}, entry)
		switch {
		case r.main || firstSummary == entry:
		case first == entry:
			r.summary = "as in `" + firstSummary + "`"
		default:
			r = row{name: r.name, summary: "as in `" + first + "`"}
			if last := len(out) - 1; last >= 0 && out[last].kind == "" && out[last].summary == r.summary {
				out[last].name += "`, `" + r.name
				continue
			}
		}
		out = append(out, r)
	}
	return out
}

// note records that a catalogue entry contains the row r, and returns the name of the first entry that contained it.
func (seen firstUses) note(r row, entry string) string {
	seen[r] = cmp.Or(seen[r], entry)
	return seen[r]
}

// shapes returns the suffix of a layer's summary that shows its input and output shapes, or "" if it has none.
func shapes(e nn.Entry) string {
	if e.Shapes == "" {
		return ""
	}
	return " Shapes: `" + e.Shapes + "`"
}

// isSplit reports whether a field of a data format lists the files of the train, validation or test split.
func isSplit(f nn.Field) bool {
	return f.Name == "train" || f.Name == "validation" || f.Name == "test"
}

// mappingRows lists the nested fields of all data formats, except for those that describe the train, validation and
// test splits. A field that several formats share is listed once.
func mappingRows() []row {
	var all []row
	seen := map[string]bool{"image": true} // Skip the field image, whose subfields are documented under the format images.
	for _, format := range dataset.Catalogue() {
		for _, f := range format.Fields {
			if !isSplit(f) && !seen[f.Name] && len(f.Fields) > 0 {
				seen[f.Name] = true
				all = append(all, rows(f.Name+".", f.Fields)...)
			}
		}
	}
	return all
}

// splitFields returns the subfields that describe the files of a split, across all data formats. The reference
// documents them in a separate list.
func splitFields() []nn.Field {
	var all []nn.Field
	for _, format := range dataset.Catalogue() {
		for _, split := range format.Fields {
			for _, f := range split.Fields {
				if isSplit(split) && !slices.ContainsFunc(all, func(o nn.Field) bool { return o.Name == f.Name }) {
					all = append(all, f)
				}
			}
		}
	}
	return all
}

// rows returns a row for each field, followed by the rows of its subfields. The first argument is the prefix for the
// field names, such as "parent.".
func rows(within string, fields []nn.Field) []row {
	var all []row
	for _, f := range fields {
		notes := fallback(f.Default, f.Required)
		if f.Short {
			notes = strings.TrimPrefix(notes+"; short form", "; ")
		}
		name := within + f.Name
		all = append(all, row{name, kindOf(f) + bounds(f), notes, f.Summary, f.Required || f.Short})
		all = append(all, rows(name+".", f.Fields)...)
	}
	return all
}

// withoutParts returns a copy of fields in which subfields get no rows of their own. Their names appear in the parent
// field's type instead.
func withoutParts(fields []nn.Field) []nn.Field {
	fields = slices.Clone(fields)
	for i, f := range fields {
		if len(f.Fields) > 0 {
			names := make([]string, len(f.Fields))
			for j, part := range f.Fields {
				names[j] = part.Name
			}
			kind := "mapping"
			if isSplit(f) {
				kind = "files"
			}
			fields[i].Type, fields[i].Fields = kind+" {"+strings.Join(names, ", ")+"}", nil
		}
	}
	return fields
}

func kindOf(f nn.Field) string {
	switch {
	case f.Type == nn.TypeMap && len(f.Values) == 0:
		return "map of names to texts"
	case f.Type == nn.TypeMap:
		return "map of names to " + words(f.Values)
	case len(f.Values) > 0:
		return words(f.Values)
	case pageOf(f.Type) != "":
		return "[" + f.Type + "](" + pageOf(f.Type) + ".md)"
	}
	return f.Type
}

// pageOf returns the name of the reference page that lists the possible values of a field type, or "" if there is no
// such page.
func pageOf(kind string) string {
	switch kind {
	case nn.TypeFormat:
		return "formats"
	case nn.TypeAugmentations:
		return "augment"
	case nn.TypeLayers:
		return "model"
	case nn.TypeMetrics:
		return "evaluation"
	case nn.TypeLoss, nn.TypeOptimizer, nn.TypeSchedule, nn.TypeRecipe:
		return kind
	}
	return ""
}

func words(values []string) string {
	return "`" + strings.Join(values, "`, `") + "`"
}

// bounds formats the allowed range of a numeric field, as in ", ≥ 0, < 1".
func bounds(f nn.Field) string {
	var b strings.Builder
	for _, x := range []struct {
		sign  string
		value *float64
	}{{"≥", f.Min}, {">", f.Above}, {"≤", f.Max}, {"<", f.Below}} {
		if x.value != nil {
			fmt.Fprintf(&b, ", %s %s", x.sign, schema.FormatNumber(*x.value))
		}
	}
	return b.String()
}

// fallback describes a field's default value, or marks the field as required. It returns "" for an optional field
// without a default.
func fallback(v any, required bool) string {
	if required {
		return "**required**"
	}
	if r := reflect.ValueOf(v); v == nil || (r.Kind() == reflect.Slice || r.Kind() == reflect.Map) && r.Len() == 0 {
		return ""
	}
	if s, ok := v.(string); ok {
		return "default `" + s + "`"
	}
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint("default ", v)
	}
	return "default `" + string(text) + "`"
}

// list formats fields as a Markdown list in the style of the PyTorch manual: "name (type; default): effect."
func list(rows []row) string {
	var b strings.Builder
	for _, r := range rows {
		fmt.Fprintf(&b, "- `%s`", r.name)
		if r.kind != "" {
			fmt.Fprintf(&b, " (%s)", strings.TrimSuffix(r.kind+"; "+r.notes, "; "))
		}
		fmt.Fprintf(&b, ": %s.\n", strings.ReplaceAll(r.summary, "\n", " "))
	}
	return b.String()
}
