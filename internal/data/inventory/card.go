package inventory

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// cardName is the file name of a Hugging Face dataset card. The card's YAML header can list the files of each split.
const cardName = "README.md"

// config describes one configuration (subset) of a Hugging Face dataset, as listed in the YAML header of the dataset's
// README.
type config struct {
	Name    string
	Default bool
	Dir     string // the card's data_dir field
	Files   any    // the card's data_files field: file patterns, or splits with their patterns
}

// readCard returns the dataset configurations that a folder's Hugging Face README (its dataset card) lists, if there
// are any.
func readCard(root string) ([]config, error) {
	const maxHeader = 4 << 20
	name := filepath.Join(root, cardName)
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	text, err := io.ReadAll(io.LimitReader(file, maxHeader))
	if err != nil {
		return nil, err
	}
	return parseCard(text)
}

func parseCard(text []byte) (_ []config, err error) {
	defer panics.Catch(&err) // Do not let a bug in the third-party YAML parser crash the program.
	text = bytes.ReplaceAll(bytes.TrimLeft(text, "\ufeff \r\n"), []byte("\r\n"), []byte("\n"))
	header, _, _ := bytes.Cut(bytes.TrimPrefix(text, []byte("---")), []byte("\n---"))
	if !bytes.HasPrefix(text, []byte("---")) || !bytes.Contains(header, []byte("\nconfigs:")) {
		return nil, nil
	}

	var card struct {
		Configs []any `yaml:"configs"`
	}
	if err := yaml.Unmarshal(header, &card); err != nil {
		return nil, err
	}
	var configs []config
	for _, item := range card.Configs {
		if fields, ok := item.(map[string]any); ok { // Skip the plain names that older cards list.
			dir, _ := fields["data_dir"].(string)
			configs = append(configs, config{fmt.Sprint(fields["config_name"]), fields["default"] == true, dir, fields["data_files"]})
		}
	}
	return configs, nil
}

func listOf(value any) []any {
	if items, ok := value.([]any); ok {
		return items
	}
	return []any{value}
}

// splits groups the files of this dataset configuration by split name, such as "train". Files that the configuration
// lists without a split are under "".
func (c config) splits(all []string) map[string][]string {
	patterns := map[string][]any{}
	for _, item := range listOf(c.Files) {
		if fields, ok := item.(map[string]any); ok {
			patterns[fmt.Sprint(fields["split"])] = listOf(fields["path"])
		} else {
			patterns[""] = append(patterns[""], item)
		}
	}

	splits := map[string][]string{}
	for split, list := range patterns {
		for _, name := range all {
			if slices.ContainsFunc(list, func(item any) bool {
				pattern, _ := item.(string)
				return Matches(path.Join(c.Dir, pattern), name)
			}) {
				splits[split] = append(splits[split], name)
			}
		}
	}
	return splits
}

// splitsOf assigns the given files of the folder to splits, such as train and test. It follows the folder's Hugging
// Face README (dataset card) if there is one, and otherwise goes by the file names. The second result is true if the
// README determined the splits.
func (f *Folder) splitsOf(files []string) (l Layout, declared bool) {
	l = byNames("", files)
	configs, err := readCard(f.root)
	if err != nil {
		problem, _, _ := strings.Cut(err.Error(), "\n")
		l.note("the configs in its "+cardName+" cannot be read ("+problem+"), so the splits are chosen by file name", "correct its YAML header")
	}

	var names []string
	var present, preferred []map[string][]string // A partial download may contain only some of the configs.
	for _, c := range configs {
		if splits := c.splits(files); len(splits) > 0 {
			names, present = append(names, c.Name), append(present, splits)
			if c.Default || c.Name == "default" {
				preferred = append(preferred, splits)
			}
		}
	}

	switch {
	case len(present) == 1:
		return ofConfig(present[0], files), true
	case len(preferred) > 0:
		return ofConfig(preferred[0], files), true
	case len(present) > 1 && len(l.Splits) < 2 && l.Ambiguous == "":
		reason := "has the configurations " + suggest.Shortened(names) + " in its " + cardName + "; use the subfolder or the files of one configuration instead"
		return unclear(slices.ContainsFunc(present, hasHeldOut), reason), true
	}
	return l, false
}

// hasHeldOut reports whether a dataset config has validation or test data. It goes by the split names, or by the file
// names if the config declares no splits.
func hasHeldOut(splits map[string][]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(splits)), isHeldOut) || len(byNames("", splits[""]).Splits) > 1
}

// ofConfig returns the location of each split for one configuration of a Hugging Face dataset. The arguments are the
// configuration's files by split name, and all files of the folder.
func ofConfig(splits map[string][]string, all []string) (l Layout) {
	if files := splits[""]; len(splits) == 1 && files != nil {
		l = byNames("", files)
		if len(l.Splits) == 0 && l.Ambiguous == "" && len(files) < len(all) {
			l = ofDeclared(map[string][]string{Train: files}, all)
		}
	} else {
		l = ofDeclared(splits, all)
	}

	declared := map[string]bool{}
	for _, name := range slices.Concat(slices.Collect(maps.Values(splits))...) {
		declared[name] = true
	}
	if len(l.Splits) > 0 {
		others, _ := entries("", filter(all, func(name string) bool { return !declared[name] }))
		l.Unused = append(l.Unused, others...)
	}
	return l
}

func ofDeclared(splits map[string][]string, all []string) Layout {
	names := slices.Sorted(maps.Keys(splits))
	nameOf := map[string]string{}
	for _, name := range names {
		pattern := patternOf(splits[name], all)
		if pattern == "" {
			return unclear(hasHeldOut(splits), fmt.Sprintf("has the split %q in its %s, but no single pattern matches its files; move them into a subfolder that is named after the split", name, cardName))
		}
		if _, taken := nameOf[pattern]; !taken || SplitOf(name) == Train {
			nameOf[pattern] = name
		}
	}

	patterns := slices.Sorted(maps.Keys(nameOf))
	if len(names) == 1 && !isHeldOut(names[0]) {
		return Layout{Splits: map[string]string{Train: patterns[0]}}
	}
	l := assign(patterns, func(pattern string) string { return nameOf[pattern] }, true)
	if len(l.Splits) == 0 && l.Ambiguous == "" {
		return unclear(hasHeldOut(splits), "has the splits "+suggest.Shortened(names)+" in its "+cardName+", but it is unclear which one is for training; specify the files to train on instead, such as "+patterns[0])
	}
	return l
}
