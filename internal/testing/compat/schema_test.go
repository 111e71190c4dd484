package compat

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A resolved job omits each field that has the schema's default, so a different default would change stored jobs.
func TestSchemaDefaultsStay(t *testing.T) {
	var today []string
	for path, field := range jobFields() {
		if field.Default != nil {
			today = append(today, fmt.Sprintf("%s, by default %q", path, fmt.Sprint(field.Default)))
		}
	}

	for _, line := range lostLines(t, "testdata/schema-defaults.txt", today) {
		t.Errorf("stored jobs rely on %s. Restore that default, and let internal/base/defaults write a better value into new jobs", line)
	}
}

// jobFields returns every field of a job file, and of the layers, losses and other entries that a job file can name.
// The keys are paths such as "layer dense: bias".
func jobFields() map[string]nn.Field {
	all := map[string]nn.Field{}
	var add func(prefix string, fields []nn.Field)
	add = func(prefix string, fields []nn.Field) {
		for _, f := range fields {
			all[prefix+f.Name] = f
			add(prefix+f.Name+".", f.Fields)
		}
	}

	add("", job.Schema())
	add("every layer: ", schema.LayerFields())
	for _, entry := range (job.Reader{}).Catalogue() {
		add(entry.Class+" "+entry.Name+": ", entry.Fields)
	}
	return all
}
