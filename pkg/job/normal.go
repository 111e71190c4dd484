package job

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Model files contain their job in normal form, the standardized spelling that [Spec.Normalized] produces. The normal
// form of a job that any release has accepted must therefore never change.

// Normalized returns the job in normal form, in which jobs with equal settings have the same [Spec.Canonical] text.
// Keys are sorted in a fixed order, and numbers are converted to the type of their field. Values that can be written in
// a short or a long form always use the same form.
//
// Fields that equal their schema default are removed, unless keep returns true for their path. keep may be nil. Note
// that if the job is not resolved yet, resolving it may choose other values for the removed fields.
func (s *Spec) Normalized(keep func(path string) bool) (*Spec, error) {
	from := *s.source
	from.root = from.root.clone()
	deferred := takePaths(from.root)

	z := normalizer{spec: s, catalogue: from.reader.sharedCatalogue(), keep: keep}
	z.aliases(from.root)
	z.mapping("", from.root, Schema())
	from.root.entries = append(from.root.entries, deferred...)

	normal, err := from.decode(newProblems(from.file, from.text))
	if err != nil {
		return nil, err
	}
	// Keep the options of the automatic model, because the one-line command sets some that are not in the YAML text.
	normal.Auto = s.Auto
	return normal, nil
}

// normalizer rewrites a job's YAML tree into normal form, in place. The nodes keep their source positions for error
// messages.
type normalizer struct {
	spec      *Spec
	catalogue []nn.Entry
	keep      func(path string) bool
}

// aliases rewrites values that have several spellings to a single spelling. For example, the format "csv" becomes
// "table".
func (z normalizer) aliases(root *node) {
	if format := root.field("data").field("format"); scalarOf(format) == "csv" {
		format.value = "table"
	}
	if network := root.field("scale").field("network"); network != nil {
		network.value = bitrate.Rate(z.spec.Scale.BitsPerSecond).String()
	}
	if latency := root.field("scale").field("latency"); latency != nil {
		latency.value = strconv.FormatFloat(float64(z.spec.Scale.Latency)/1e6, 'f', -1, 64) + "ms"
	}
}

// value normalizes the value of a field. It handles the same types as schema.Check.
func (z normalizer) value(path string, n *node, f nn.Field) {
	switch f.Type {
	case nn.TypeMapping:
		z.parts(path, n, f.Fields, true)
	case nn.TypeMappings:
		for i, item := range n.items {
			z.parts(fmt.Sprintf("%s[%d]", path, i), item, f.Fields, false)
		}
	case nn.TypeFormat:
		format, _ := scalarOf(n.field("format")).(string)
		z.mapping(path, n, entryField(z.catalogue, f.Type, format).Fields)
	case nn.TypeLoss, nn.TypeOptimizer, nn.TypeSchedule, nn.TypeRecipe:
		z.component(path, n, f.Type, false)
	case nn.TypeLayers, nn.TypeMetrics, nn.TypeAugmentations:
		n.open(seg{}, f)
		for i, item := range n.items {
			z.component(fmt.Sprintf("%s[%d]", path, i), item, f.Type, item.field(kindPretrained) == nil)
		}
	case nn.TypeTextsMap:
		for _, e := range n.entries {
			e.value.open(seg{}, nn.Field{Type: nn.TypeTexts})
		}
		normalizePlain(n, false)
	default:
		if z.mustKeepSpelling(path, n) {
			return
		}
		normalizePlain(n, slices.Contains([]string{nn.TypeNumber, nn.TypeNumbers, nn.TypeWeights}, f.Type))
		if repeatsOneNumber(path, n) {
			n.items = n.items[:1]
		}
		if len(n.items) == 1 && slices.Contains([]string{nn.TypeIntegers, nn.TypeNumbers, nn.TypeTexts}, f.Type) {
			*n = *n.items[0]
		}
	}
}

// These patterns match the paths of fields in which a single number can stand for both axes of an image (perAxis) or
// for all three color channels (perChannel).
var (
	perAxis    = regexp.MustCompile(`(\.(conv2d|conv_transpose2d|max_pool|avg_pool|upsample)\.(kernel|stride|padding|output_padding|dilation|size|factor)|^data\.(image\.)?size)$`)
	perChannel = regexp.MustCompile(`^data\.(image\.)?(mean|std)$`)
)

// repeatsOneNumber reports whether a per-axis or per-channel list repeats the same number, as in "kernel: [3, 3]". Such
// a list can be shortened to that number.
func repeatsOneNumber(path string, n *node) bool {
	complete := len(n.items) == 2 && perAxis.MatchString(path) || len(n.items) == 3 && perChannel.MatchString(path)
	return complete && !slices.ContainsFunc(n.items, func(item *node) bool { return item.value != n.items[0].value })
}

// mustKeepSpelling reports whether a field must be left as written, because normalizing it would change how the job is
// later resolved.
func (z normalizer) mustKeepSpelling(path string, n *node) bool {
	switch path {
	case "data.horizon": // In an automatic job, "horizon: 3" means [1, 2, 3], so [3] must not be shortened to 3.
		return z.spec.Auto != nil && len(n.items) == 1
	// The order of the columns determines which text of a pair comes first. The columns must therefore not be sorted
	// until the job has been resolved, which records the pair in data.inputs.
	case "data.columns":
		return !z.spec.Pinned()
	}
	return false
}

// component normalizes one layer, loss or similar component of a job. A component without fields is reduced to its
// name.
func (z normalizer) component(path string, n *node, fieldType string, short bool) {
	if len(n.entries) != 1 {
		return
	}

	kind, body := n.entries[0].key, n.entries[0].value
	z.parts(path+"."+kind, body, entryField(z.catalogue, fieldType, kind).Fields, short)
	if body.isNull() || body.kind == mappingKind && len(body.entries) == 0 {
		*n = node{at: n.at, value: kind}
	}
}

// parts normalizes a mapping that also has a short form. For example, "adam: 0.01" is short for "adam: {lr: 0.01}". If
// short is true, the result uses the short form where possible.
func (z normalizer) parts(path string, n *node, fields []nn.Field, short bool) {
	name := shortField(nn.Field{Type: nn.TypeMapping, Fields: fields}).Name
	if n.kind != mappingKind && !n.isNull() && name != "" {
		n.wrap(name)
	}

	z.mapping(path, n, fields)
	// The stride of a pooling layer defaults to its size, so an equal stride is redundant.
	if strings.HasSuffix(path, ".max_pool") || strings.HasSuffix(path, ".avg_pool") {
		size := cmp.Or(n.field("size"), treeOf(fieldNamed(fields, "size").Default))
		if stride := n.field("stride"); stride != nil && (z.keep == nil || !z.keep(path+".stride")) && sameValue(stride, size) {
			n.remove("stride")
		}
	}
	if only := n.field(name); short && len(n.entries) == 1 && only != nil && only.kind != mappingKind {
		*n = *only
	}
}

// mapping normalizes the fields of a mapping, removes the fields that equal their default, and sorts the rest.
func (z normalizer) mapping(path string, n *node, fields []nn.Field) {
	var kept []entry
	for _, e := range n.entries {
		at, f := strings.TrimPrefix(path+"."+e.key, "."), fieldNamed(fields, e.key)
		z.value(at, e.value, f)
		if z.keep != nil && z.keep(at) || !z.isDefault(at, e.value, f) {
			kept = append(kept, e)
		}
	}

	order := keyOrder(path)
	rank := func(key string) int {
		if i := slices.Index(order, key); i >= 0 {
			return i
		}
		return slices.Index(order, "*")
	}
	slices.SortFunc(kept, func(a, b entry) int { return cmp.Or(rank(a.key)-rank(b.key), strings.Compare(a.key, b.key)) })
	n.entries = kept
}

// keyOrder returns the order in which a normalized job lists the keys of the mapping at path. "*" stands for all
// unlisted keys, in alphabetical order. Keys such as edition and sha256 come last, so that a normalized job stays
// normalized when they are appended to it.
func keyOrder(path string) []string {
	switch path {
	case "":
		return strings.Fields("version name seed data augment start model recipe loss outputs metrics optimizer groups schedule " +
			"epochs steps early_stop global_batch lanes * edition")
	case "data":
		return strings.Fields("format name train validation test target * rules")
	case "start":
		return strings.Fields("weights * sha256")
	}
	return strings.Fields("model name from * layers sha256 config")
}

// isDefault reports whether the normalized value n equals the field's default, so that the field can be omitted.
func (z normalizer) isDefault(path string, n *node, f nn.Field) bool {
	value := z.defaultOf(path, f)
	if value == nil {
		return false
	}

	usual := treeOf(value)
	z.value(path, usual, f)
	return sameValue(n, usual)
}

func sameValue(a, b *node) bool { return reflect.DeepEqual(plain(a), plain(b)) }

// defaultOf returns the value that a field has when it is omitted, or nil if it has no fixed default. It also covers
// fields whose default is not declared in the schema.
func (z normalizer) defaultOf(path string, f nn.Field) any {
	switch path {
	case "schedule":
		return "constant"
	case "recipe":
		return "supervised"
	case "draws":
		return 1
	case "score_answers":
		return 0
	case "data.smoothing", "data.table", "data.repeats":
		return false
	case "augment", "groups":
		return []any{}
	case "data.image", "data.columns", "data.template_arguments":
		return map[string]any{}
	case "data.normalise_target": // The default depends on the loss, and must match what decoder.data chooses.
		if needsUnscaled(z.spec.Net.Loss) {
			return "none"
		}
		if slices.ContainsFunc(z.spec.Net.Outputs, func(o nn.Output) bool { return needsUnscaled(o.Loss) }) {
			return nil
		}
	}

	for end, value := range map[string]any{
		".dense.lora_dropout": 0, ".pretrained.lora_dropout": 0, ".pretrained.target_modules": "all-linear",
		".pretrained.normalize": false, "loss.quantile.mean": false,
	} {
		if strings.HasSuffix(path, end) {
			return value
		}
	}
	return f.Default
}

// normalizePlain sorts the keys of all mappings in a tree, and gives its numbers a consistent type. If floats is true,
// all numbers become floats. Otherwise whole numbers become integers.
func normalizePlain(n *node, floats bool) {
	switch v := n.value.(type) {
	case int64:
		if floats {
			n.value = float64(v)
		}
	case uint64:
		if floats {
			n.value = float64(v)
		}
	case float64:
		if !floats && v == math.Trunc(v) && math.Abs(v) <= 1<<53 {
			n.value = int64(v)
		} else if v == 0 { // Replace -0.0 with 0.0, because some tools drop the sign anyway.
			n.value = 0.0
		}
	}

	slices.SortFunc(n.entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	for _, e := range n.entries {
		normalizePlain(e.value, floats)
	}
	for _, item := range n.items {
		normalizePlain(item, floats)
	}
}
