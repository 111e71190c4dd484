package cli

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/cli/datacmd"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Package search reads the search section by itself, so the schema must be kept in step with it.
func TestSchemaHasTheDefaultsOfSearches(t *testing.T) {
	var out bytes.Buffer
	cmd := datacmd.NewSchema(job.Reader{})
	cmd.SetOut(&out)
	type schema struct {
		Properties map[string]schema
		Default    any
	}
	var root schema
	if err := cmd.RunE(cmd, nil); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(out.Bytes(), &root); err != nil {
		t.Fatal(err)
	}
	section := map[string]any{"fields": map[string]any{"epochs": []int{1, 2}}}
	parse := func() *search.Search {
		text, _ := json.Marshal(map[string]any{"search": section})
		s, err := search.Parse(text, 0, "")
		if err != nil {
			t.Fatal(err)
		}
		s.Fields = nil
		return s
	}
	want := parse()
	for name, field := range root.Properties["search"].Properties {
		if field.Default != nil {
			section[name] = field.Default
		}
	}
	if diff := cmp.Diff(want, parse()); diff != "" || len(section) == 1 {
		t.Errorf("the defaults %v are not those of a search (-want +got):\n%s", section, diff)
	}
}
