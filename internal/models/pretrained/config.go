package pretrained

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Config is the content of a config.json.
type Config map[string]any

// ParseConfig parses a config.json. For a multimodal model, it returns the configuration of the text model inside it.
func ParseConfig(text []byte) (Config, error) {
	var c Config
	if err := json.Unmarshal(text, &c); err != nil || c == nil {
		return nil, fmt.Errorf("config.json is not a JSON object: %v", err)
	}
	c, _ = textModel(c)
	return c, nil
}

// Labels returns the class names of the model's own classifier, in the order of its outputs. A duplicate name gets its
// index appended. Labels returns nil if the configuration does not list the names.
func (c Config) Labels() []string {
	names, _ := c["id2label"].(map[string]any)
	switch timm := c["label_names"].(type) {
	case map[string]any:
		names = timm
	case []any:
		names = map[string]any{}
		for i, name := range timm {
			names[strconv.Itoa(i)] = name
		}
	}
	var labels []string
	seen := map[string]bool{}
	for i := range len(names) {
		label, ok := names[strconv.Itoa(i)].(string)
		if !ok {
			return nil
		}
		if seen[label] { // ImageNet has two classes named "crane"
			label = fmt.Sprintf("%s (%d)", label, i)
		}
		labels, seen[label] = append(labels, label), true
	}
	return labels
}

// values reads settings from a JSON configuration file, and collects the errors that it finds in them. A null value is
// treated as absent.
type values struct {
	file   string
	config Config
	errs   *[]error
	// read records which keys have been read, so that the others can be reported. A nested key is prefixed with the
	// path of its section. The paths of the sections that were opened are recorded too.
	read map[string]bool
	path string
}

func newValues(file string, c Config, errs *[]error) values {
	return values{file: file, config: c, errs: errs, read: map[string]bool{}}
}

// get returns the value of key. It also marks the key as read, so that the user is not warned that lockstep ignores
// this setting.
func (v values) get(key string) any {
	v.read[v.path+key] = true
	return v.config[key]
}

func (v values) fail(format string, args ...any) {
	err := fmt.Errorf("%s: %s", v.file, fmt.Sprintf(format, args...))
	// Skip duplicate errors, because the same value may be read once per layer.
	if !slices.ContainsFunc(*v.errs, func(e error) bool { return e.Error() == err.Error() }) {
		*v.errs = append(*v.errs, err)
	}
}

// These limits on the sizes and the depth of a network keep a corrupt config.json from describing a huge network.
const (
	maxSize  = 1 << 24
	maxDepth = 256
)

// size returns the value of a required key that holds a positive integer. If the value is missing or invalid, size
// records an error and returns 1.
func (v values) size(key string) int {
	if v.config[key] == nil {
		v.fail("%s is missing", key)
	}
	return v.sizeOr(key, 1)
}

func (v values) sizeOr(key string, def int) int {
	x := v.number(key, float64(def))
	if x != math.Trunc(x) || x < 1 || x > maxSize {
		v.fail("%s is %v; expected an integer from 1 to %d", key, x, maxSize)
		return 1
	}
	return int(x)
}

// depth returns the value of a required key that holds a number of layers.
func (v values) depth(key string) int {
	n := v.size(key)
	if n > maxDepth {
		v.fail("%s is %d; expected at most %d", key, n, maxDepth)
		return 1
	}
	return n
}

// maxStages is the maximum length of a list of sizes in a model's configuration, such as the depths of a ResNet's
// stages.
const maxStages = 8

// sizes reads a setting that holds a list of integers from 1 to limit. If the setting is absent, sizes returns the
// default, def. If there is no default either, it records an error.
func (v values) sizes(key string, limit int, def []int) []int {
	if v.get(key) == nil && def != nil {
		return def
	}
	list, _ := v.config[key].([]any)
	var sizes []int
	for _, element := range list {
		if x, _ := element.(float64); x == math.Trunc(x) && x >= 1 && x <= float64(limit) {
			sizes = append(sizes, int(x))
		}
	}
	if len(sizes) == 0 || len(sizes) < len(list) || len(sizes) > maxStages {
		v.fail("%s is %v; expected a list of 1 to %d integers from 1 to %d", key, v.config[key], maxStages, limit)
		return nil
	}
	return sizes
}

// valueOr returns the value of key, or def if it is absent. It accepts any type, so the value must be validated where
// it is used.
func (v values) valueOr(key string, def any) any { return valueOf(v, key, def, "a value") }

func (v values) number(key string, def float64) float64 { return valueOf(v, key, def, "a number") }
func (v values) flag(key string, def bool) bool         { return valueOf(v, key, def, "true or false") }
func (v values) text(key, def string) string            { return valueOf(v, key, def, "a string") }

// section returns a reader for the nested JSON object under key. A missing object reads as empty.
func (v values) section(key string) values {
	v.config, v.path = valueOf(v, key, map[string]any(nil), "an object"), v.path+key+"."
	v.read[v.path] = true
	return v
}

func valueOf[T any](v values, key string, def T, expected string) T {
	x, ok := v.get(key).(T)
	if ok {
		return x
	}
	if v.config[key] != nil {
		v.fail("%s is %v; expected %s", key, v.config[key], expected)
	}
	return def
}

// only checks that the named setting has one of the values that lockstep implements, and records an error otherwise. An
// absent setting is always accepted.
func (v values) only(key string, implemented ...any) {
	given := v.get(key)
	if given == nil {
		return
	}
	names := []string{}
	for _, x := range implemented {
		names = append(names, fmt.Sprint(x))
	}
	if !slices.Contains(names, fmt.Sprint(given)) {
		v.fail("%s: %v is not implemented; lockstep supports %s", key, given, strings.Join(append(names, "leaving it out"), ", "))
	}
}

// activation reads the name of an activation function from key, and returns the corresponding kind of lockstep layer.
func (v values) activation(key, def string) string {
	name := v.text(key, def)
	kind, ok := map[string]string{"gelu": "gelu", "gelu_new": "gelu_tanh", "gelu_pytorch_tanh": "gelu_tanh", "gelu_fast": "gelu_tanh",
		"relu": "relu", "silu": "silu", "swish": "silu", "tanh": "tanh"}[name]
	if !ok {
		v.fail("%s: the activation %s is not implemented", key, name)
	}
	return kind
}
