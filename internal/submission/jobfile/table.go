package jobfile

import (
	"cmp"
	"context"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// PlainTable returns a minimal job whose data section describes the table at f.Path, for commands that only read the
// data. It returns nil if f.Path is not a table, or if the command line specifies more than the reading options and the
// target columns. The caller should then use Read to get the full job.
func (f *File) PlainTable(ctx context.Context) (*job.Spec, error) {
	if err := cmp.Or(refuseHubData(f.Path), f.findSplits(ctx)); err != nil {
		return nil, err
	}
	a := f.command()
	images := a.IsImages() && (f.folder.Images || inventory.NamesArchives(f.localPath()) || f.sets("data.train.under"))
	if !IsTable(f.Path) && (!f.IsData() || !IsTable(f.localPath())) || images || f.folder.Texts || a.NamesModel() || !a.HasOnly(Auto{Target: a.Target}) || f.sets("model") {
		return nil, nil
	}
	// Use the same options with which `lockstep train` would read the table.
	data := map[string]any{"format": "table", "train": a.TrainPath(), "hf_features": true, "rules": int(rules.NewestOfTables)}
	model := "auto"
	if a.Target != "" {
		data["target"] = strings.FieldsFunc(a.Target, func(r rune) bool { return r == ',' })
		for _, split := range []string{inventory.Test, inventory.Validation} {
			if files := a.Split(split); files != nil {
				data[split] = files
			}
		}
	} else if !f.sets("data.target") {
		model = "./unused" // Pretend that there is a pretrained model, because only such a job may lack a target.
	}
	spec, err := f.Reader.Decode(f.Path, autojob.AppendField(autojob.AppendField([]byte("name: table\n"), "data", data, true), "model", model, true), f.Overrides)
	switch {
	case err == nil:
		f.reportSplits()
		return spec, nil
	case a.HasLabels(): // The overrides may be meant for another data format, so let the caller try Read.
		return nil, nil
	}
	return nil, usererr.Usage(explainDataFields(err))
}
