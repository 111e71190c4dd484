package job

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// jsonSchema is a JSON Schema, or a part of one.
type jsonSchema = map[string]any

// JSONSchema returns a JSON Schema (draft 7) for job files, as a value that encoding/json can marshal. It is generated
// from Schema and Catalogue.
//
// The schema accepts every file that Decode accepts, except files that set a required field only through a top-level
// path key such as "data.train". It checks names, types and ranges, but not whether fields contradict each other.
func (r Reader) JSONSchema() map[string]any {
	g := &schemaGenerator{catalogue: r.Catalogue(), definitions: jsonSchema{}}
	fields := append(Schema(), searchField())
	root := g.mapping(fields, g.value)
	root["$schema"], root["title"] = "http://json-schema.org/draft-07/schema#", "lockstep job file"
	root["definitions"] = g.definitions
	root["patternProperties"] = jsonSchema{`^([a-z_]+[.\[]|(lr|batch_size)$)`: jsonSchema{"description": "replaces the field at this path, as --set does"}}
	properties := root["properties"].(jsonSchema)
	properties["name"].(jsonSchema)["pattern"] = "^[a-z0-9][a-z0-9._-]{0,62}$"
	properties["version"] = alsoUnquoted(properties["version"].(jsonSchema))
	model := g.model()
	model["description"] = properties["model"].(jsonSchema)["description"]
	properties["model"] = model
	root["required"] = slices.DeleteFunc(requiredNames(fields), func(name string) bool { return name == "model" || isDefaulted(name) })
	root["allOf"] = []jsonSchema{g.withoutDefaults(fields), g.withoutDefaultModel()}
	return root
}

// alsoUnquoted extends the schema of the field "version" so that it also accepts unquoted release names. YAML reads an
// unquoted 0.9 as a number rather than a string.
func alsoUnquoted(version jsonSchema) jsonSchema {
	var values []any
	for _, release := range defaults.Releases() {
		values = append(values, release, resolve(release))
	}
	return jsonSchema{"enum": values, "description": version["description"]}
}

// searchField describes the "search" section of a job file. Only "lockstep tune" reads that section, and Decode ignores
// it.
func searchField() nn.Field {
	return nn.Field{Name: "search", Type: nn.TypeMapping, Summary: "hyperparameter search, for `lockstep tune`; other commands ignore it", Fields: []nn.Field{
		{Name: "fields", Required: true, Summary: "the hyperparameters: paths as for --set, each with a list of values or a range {from, to, scale, step}"},
		{Name: "trials", Type: nn.TypeInteger, Default: 30, Min: bound(1), Summary: "number of trials; a grid has one per combination"},
		{Name: "metric", Type: nn.TypeText, Default: "loss", Summary: "the metric to optimize"},
		{Name: "method", Type: nn.TypeText, Default: "bayes", Values: []string{"bayes", "random", "grid"}, Summary: "Bayesian optimization, random search or grid search"},
		{Name: "halving", Type: nn.TypeBoolean, Default: true, Summary: "successive halving: stops poor trials early"},
		{Name: "seed", Type: nn.TypeInteger, Default: 0, Min: bound(0), Summary: "seeds the choice of trials"},
	}}
}

// schemaGenerator translates field descriptions into JSON Schema. It handles the same field types as schema.Check.
type schemaGenerator struct {
	catalogue []nn.Entry
	// definitions holds the shared schemas that $ref points to. Its keys are catalogue classes, such as "layer", and
	// data formats, such as "data-table".
	definitions jsonSchema
}

func anyOf(forms ...jsonSchema) jsonSchema {
	if len(forms) == 1 {
		return forms[0]
	}
	return jsonSchema{"anyOf": forms}
}

func listOf(item jsonSchema) jsonSchema { return jsonSchema{"type": "array", "items": item} }

func mapOf(value jsonSchema) jsonSchema {
	return jsonSchema{"type": "object", "additionalProperties": value}
}

func oneOrList(item jsonSchema) jsonSchema { return anyOf(item, listOf(item)) }

func requires(names ...string) jsonSchema { return jsonSchema{"required": names} }

// fieldIs returns a schema for objects that have the named field, with a value that matches the given schema.
func fieldIs(name string, value jsonSchema) jsonSchema {
	return jsonSchema{"type": "object", "required": []string{name}, "properties": jsonSchema{name: value}}
}

func requiredNames(fields []nn.Field) []string {
	names := []string{}
	for _, f := range fields {
		if f.Required {
			names = append(names, f.Name)
		}
	}
	return names
}

// value returns the schema for the value of field f. For field types that it does not handle, such as stages, the
// schema accepts any value.
func (g *schemaGenerator) value(f nn.Field) jsonSchema {
	if f.Name == "machines" {
		return anyOf(scalarSchema(f.Type, f), jsonSchema{"enum": []string{allMachines}})
	}
	switch f.Type {
	case nn.TypeInteger, nn.TypeNumber, nn.TypeBoolean:
		return scalarSchema(f.Type, f)
	case nn.TypeText:
		return scalarSchema("string", f)
	case nn.TypeIntegers:
		return oneOrList(scalarSchema("integer", f))
	case nn.TypeNumbers:
		return oneOrList(scalarSchema("number", f))
	case nn.TypeTexts:
		return oneOrList(scalarSchema("string", f))
	case nn.TypeWeights:
		weight := scalarSchema("number", f)
		if f.Keyword != "" {
			return anyOf(weight, listOf(weight), mapOf(weight), jsonSchema{"enum": []string{f.Keyword}})
		}
		return anyOf(weight, listOf(weight), mapOf(weight))
	case nn.TypeMap:
		return mapOf(scalarSchema("string", f))
	case nn.TypeTextsMap:
		return mapOf(oneOrList(jsonSchema{"type": "string"}))
	case nn.TypeMapping:
		return anyOf(g.forms(f.Fields, g.value)...)
	case nn.TypeMappings:
		return listOf(anyOf(g.forms(f.Fields, g.value)...))
	case nn.TypeFormat:
		return g.data()
	case nn.TypeLoss, nn.TypeOptimizer, nn.TypeSchedule, nn.TypeRecipe:
		return g.class(f.Type)
	case nn.TypeLayers, nn.TypeMetrics, nn.TypeAugmentations:
		one := g.class(strings.TrimSuffix(f.Type, "s"))
		list := listOf(one)
		if f.Type != nn.TypeAugmentations {
			list["minItems"] = 1
		}
		if f.Type == nn.TypeLayers {
			return list
		}
		return anyOf(one, list)
	}
	return jsonSchema{}
}

// layerValue returns the schema for the value of a layer's field. Besides an ordinary value, such a field accepts a
// "$name" variable of an enclosing repeat block.
func (g *schemaGenerator) layerValue(f nn.Field) jsonSchema {
	return anyOf(g.value(f), jsonSchema{"type": "string", "pattern": `^\$`})
}

func scalarSchema(typ string, f nn.Field) jsonSchema {
	s := jsonSchema{"type": typ}
	for keyword, limit := range map[string]*float64{"minimum": f.Min, "maximum": f.Max, "exclusiveMinimum": f.Above, "exclusiveMaximum": f.Below} {
		if limit != nil {
			s[keyword] = *limit
		}
	}
	if len(f.Values) > 0 {
		s["enum"] = f.Values
	}
	return s
}

// mapping returns the schema of a mapping with these fields and no others.
func (g *schemaGenerator) mapping(fields []nn.Field, value func(nn.Field) jsonSchema) jsonSchema {
	properties := jsonSchema{}
	for _, f := range fields {
		s := value(f)
		s["description"] = f.Summary
		if f.Default != nil {
			s["default"] = f.Default
		}
		properties[f.Name] = s
	}
	s := jsonSchema{"type": "object", "properties": properties, "additionalProperties": false}
	if names := requiredNames(fields); len(names) > 0 {
		s["required"] = names
	}
	return s
}

// forms returns a schema for each way to write a group of fields. The fields can be written as a mapping. If one field
// is marked Short, that field's value can also stand in place of the whole mapping, as in "adam: 0.01".
func (g *schemaGenerator) forms(fields []nn.Field, value func(nn.Field) jsonSchema) []jsonSchema {
	forms := []jsonSchema{g.mapping(fields, value)}
	for _, f := range fields {
		if f.Short {
			forms = append(forms, value(f))
		}
	}
	return forms
}

// entries returns the catalogue entries of a class, such as "loss". The class "layer" also includes activations and
// blocks. A custom entry hides a built-in entry with the same name.
func (g *schemaGenerator) entries(class string) (all []nn.Entry) {
	for _, e := range g.catalogue {
		fits := e.Class == class || class == "layer" && (e.Class == "activation" || e.Class == "block")
		if fits && !slices.ContainsFunc(all, func(other nn.Entry) bool { return other.Name == e.Name }) {
			all = append(all, e)
		}
	}
	return all
}

// class returns a $ref to the schema for the catalogue entries of a class, such as "layer", and generates that schema
// on first use. An entry is written either as its name alone or as its name with fields.
func (g *schemaGenerator) class(class string) jsonSchema {
	ref := jsonSchema{"$ref": "#/definitions/" + class}
	if _, known := g.definitions[class]; known {
		return ref
	}
	// Reserve the definition first. Blocks contain layers, so the recursion would otherwise never end.
	g.definitions[class] = nil
	var names, summaries []string
	bodies := jsonSchema{}
	for _, e := range g.entries(class) {
		fields, value := e.Fields, g.value
		if class == "layer" {
			fields, value = slices.Concat(fields, schema.LayerFields()), g.layerValue
		}
		forms := g.forms(fields, value)
		if len(requiredNames(fields)) == 0 {
			names, summaries = append(names, e.Name), append(summaries, e.Summary)
			forms = append(forms, jsonSchema{"type": "null"})
		}
		bodies[e.Name] = jsonSchema{"description": e.Summary, "anyOf": forms}
	}
	forms := []jsonSchema{{"type": "object", "properties": bodies, "additionalProperties": false, "minProperties": 1, "maxProperties": 1}}
	if len(names) > 0 {
		forms = append(forms, jsonSchema{"type": "string", "enum": names, "enumDescriptions": summaries})
	}
	g.definitions[class] = anyOf(forms...)
	return ref
}

// model returns the schema of a job's "model" field. That field holds a list of layers, "auto", or a pretrained model.
func (g *schemaGenerator) model() jsonSchema {
	fields := slices.Concat(pretrainedEntry().Fields, schema.LayerFields())
	// inline describes the form "model: {pretrained: NAME, mode: lora}", in which the options stand next to the name.
	inline := slices.Clone(fields)
	inline[slices.IndexFunc(inline, func(f nn.Field) bool { return f.Short })].Name = kindPretrained
	var names []string
	for _, e := range g.catalogue {
		names = append(names, e.Name)
	}
	slices.Sort(names)
	return anyOf(
		g.value(nn.Field{Type: nn.TypeLayers}),
		jsonSchema{"type": "string", "examples": []string{kindAuto, "hf://owner/name"}, "not": jsonSchema{"enum": slices.Compact(names)}},
		g.mapping(requireAll(autoFields()), g.value),
		g.mapping(inline, g.value),
		g.mapping([]nn.Field{{Name: kindPretrained, Type: nn.TypeMapping, Required: true, Fields: fields, Summary: pretrainedEntry().Summary}},
			func(f nn.Field) jsonSchema { return g.mapping(f.Fields, g.value) }),
	)
}

func requireAll(fields []nn.Field) []nn.Field {
	for i := range fields {
		fields[i].Required = true
	}
	return fields
}

// data returns the schema of the data section, which is either a file name or a mapping with the fields of a data
// format. If the section does not set a format, it may have the fields of any format. Only "train" is required here;
// withoutDefaults adds the other required fields.
func (g *schemaGenerator) data() jsonSchema {
	format := nn.Field{Name: "format", Type: nn.TypeText, Summary: "the format of the data files"}
	for _, e := range g.entries(nn.TypeFormat) {
		format.Values = append(format.Values, e.Name)
	}
	var cases, all []jsonSchema
	for _, e := range g.entries(nn.TypeFormat) {
		s := g.mapping(append([]nn.Field{format}, e.Fields...), g.value)
		maps.Copy(s, requires("train"))
		s["description"], g.definitions["data-"+e.Name] = e.Summary, s
		ref := jsonSchema{"$ref": "#/definitions/data-" + e.Name}
		cases, all = append(cases, jsonSchema{"if": formatIs(e.Name), "then": ref}), append(all, ref)
	}
	cases = append(cases, jsonSchema{"if": requires(format.Name), "else": anyOf(all...)})
	section := g.mapping([]nn.Field{format}, g.value)
	section["additionalProperties"], section["allOf"] = true, cases
	return anyOf(section, jsonSchema{"type": "string", "pattern": `\.`})
}

func formatIs(name string) jsonSchema { return fieldIs("format", jsonSchema{"const": name}) }

// withoutDefaults returns a schema with the extra requirements for a job that lists its own layers and uses no
// pretrained model. Such a job must state its loss and its data format. It must also state its training settings,
// unless it has a "scale" field.
func (g *schemaGenerator) withoutDefaults(fields []nn.Field) jsonSchema {
	var formats []jsonSchema
	for _, e := range g.entries(nn.TypeFormat) {
		formats = append(formats, jsonSchema{"if": formatIs(e.Name), "then": requires(requiredNames(e.Fields)...)})
	}
	training := jsonSchema{"required": requiredNames(fields), "allOf": []jsonSchema{anyOf(requires("epochs"), requires("steps"))}}
	return jsonSchema{
		"if": fieldIs("model", jsonSchema{"type": "array", "not": jsonSchema{"contains": fieldIs(kindPretrained, jsonSchema{})}}),
		"then": jsonSchema{
			"allOf":      []jsonSchema{anyOf(requires("loss"), requires("outputs")), anyOf(requires("scale"), training)},
			"properties": jsonSchema{"data": jsonSchema{"type": "object", "required": []string{"format"}, "allOf": formats}},
		},
	}
}

// withoutDefaultModel returns a schema that requires the field "model" for the data formats for which lockstep cannot
// choose a model.
func (g *schemaGenerator) withoutDefaultModel() jsonSchema {
	var formats []jsonSchema
	for _, e := range g.entries(nn.TypeFormat) {
		if !hasDefaultModel(treeOf(map[string]any{"format": e.Name, "train": "file"})) {
			formats = append(formats, formatIs(e.Name))
		}
	}
	return jsonSchema{"if": fieldIs("data", anyOf(formats...)), "then": requires("model")}
}
