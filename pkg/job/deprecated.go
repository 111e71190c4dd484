package job

import "github.com/lockstep-ml/lockstep/pkg/nn"

// Fields returns the top-level fields of a job file that hold a single integer or string.
//
// Deprecated: use Schema.
func Fields() []nn.Field {
	var all []nn.Field
	for _, f := range Schema() {
		if isValue(f) {
			all = append(all, f)
		}
	}
	return all
}

func isValue(f nn.Field) bool {
	return f.Type == nn.TypeInteger || f.Type == nn.TypeText
}

// Section is a top-level field of a job file that has nested fields.
//
// Deprecated: Schema describes it as an nn.Field.
type Section struct {
	Name     string
	Required bool
	Summary  string
	// Classes lists the classes of catalogue entries, such as "layer" or "loss", that the section accepts.
	Classes []string
	// Fields describes the nested fields of a section that does not hold catalogue entries.
	Fields []nn.Field
}

// Sections returns the sections of a job file in the order of the documentation.
//
// Deprecated: use Schema.
func Sections() []Section {
	classes := map[string][]string{nn.TypeLayers: {"layer", "activation"}, nn.TypeAugmentations: {"augmentation"}, nn.TypeMetrics: {"metric"},
		nn.TypeRecipe: {"recipe"}, nn.TypeLoss: {"loss"}, nn.TypeOptimizer: {"optimizer"}, nn.TypeSchedule: {"schedule"}}
	var all []Section
	for _, f := range Schema() {
		if !isValue(f) {
			all = append(all, Section{Name: f.Name, Required: f.Required, Summary: f.Summary, Classes: classes[f.Type], Fields: f.Fields})
		}
	}
	return all
}

// LayerFields returns the fields that are common to all kinds of layers.
//
// Deprecated: use nn.LayerFields.
func LayerFields() []nn.Field { return nn.LayerFields() }
