package finetune

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// imageOptions sets the default options of a pretrained image model. The backbone is frozen by default, because the
// whole job then costs only a third of one epoch of full fine-tuning.
func imageOptions(_ context.Context, _ *Pinner, e *Entry) {
	e.Output, e.Mode = defaultOutput(e), cmp.Or(e.Mode, pretrained.Frozen)
}

// imageData copies the pretrained model's image preprocessing into the job, except for the fields that the job
// specifies.
func imageData(p *Pinner, e *Entry) error {
	// If the model is not the first layer, the job's own layers may produce its input image.
	first := e.Path == "model[0].pretrained"
	images, ok := p.Data.Options.(*dataset.Images)
	section := "data."
	if table, is := p.Data.Options.(*dataset.CSV); is && len(table.Inputs[e.From]) == 1 && table.Columns[table.Inputs[e.From][0]] == "image" {
		images, ok, first, section = cmp.Or(table.Image, &dataset.Images{}), true, true, "data.image."
	}
	switch {
	case !ok && first:
		return nn.Error{Path: "data.format", Msg: fmt.Sprintf("the format is %s, but %s reads images. Use format images, or set the "+
			"model's from field to an input that has an image column", p.Data.Format, e.Model)}
	case !ok:
		return nil
	}
	fields, err := e.Folder.Preprocessing()
	if err != nil {
		return fmt.Errorf("%s: %w", e.Model, err)
	}
	// The published preprocessing would still cut a margin off the stretched image.
	if images.Stretch && p.Start.Weights == "" && cmp.Or(images.CropPct, 1) == 1 {
		fields["crop_pct"] = 1.0
		delete(fields, "crop_rounding")
	}
	switch side := e.Network.ImageSize; {
	case first && p.Has(section+"size") && side > 0 && (images.Height != side || images.Width != side):
		return nn.Error{Path: section + "size", Msg: fmt.Sprintf("the image size is %d x %d, but %s reads only images of %d x %[4]d "+
			"pixels; remove the size field", images.Height, images.Width, e.Model, side)}
	case first && p.Has(section+"grey") && images.Grey != fields["grey"]:
		return nn.Error{Path: section + "grey", Msg: fmt.Sprintf("grey is %t, but %s expects a different "+
			"number of color channels; remove the grey field", images.Grey, e.Model)}
	case images.Normalise:
		delete(fields, "mean")
		delete(fields, "std")
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		path, value := section+name, fields[name]
		if slices.ContainsFunc(p.Settings, func(s job.Setting) bool { return s.Path == path && !reflect.DeepEqual(s.Value, value) }) {
			return fmt.Errorf("the job's pretrained models need different image preprocessing: %s needs %s: %v, and an earlier model "+
				"needs another value. Set this field in the job to choose one", e.Model, path, value)
		}
		p.Set(path, value)
	}
	return nil
}

func imageTraining(p job.Pretrained, _ *shard.Manifest, _ draft.Objective) draft.Training {
	t := draft.Training{LR: 3e-4, HeadLR: 5e-3, Epochs: 5, MaxEpochs: 20, MinSteps: 250}
	t.Sizing = draft.Sizing{Batch: 32, MaxBatch: 256, EnoughSteps: 1500, Lane: 8, MinLane: 2}
	switch {
	case p.Mode == pretrained.Frozen: // The frozen layers' outputs are cached, so epochs after the first cost little.
		t.LR, t.Epochs, t.MaxEpochs, t.MinSteps = t.HeadLR, 20, 100, 1000
		t.EnoughSteps = frozenSteps
	case p.Mode == pretrained.Full && (p.Network.Family == "vit" || strings.HasPrefix(p.Network.Family, "convnext_")):
		t.LR = 5e-5
	case p.Mode == pretrained.Full && p.Network.Family == "dinov2":
		t.LR = 1e-5
	// Do not make the lanes (slices of the batch) too small, because batch_norm exchanges statistics for each lane.
	case p.Mode == pretrained.Full:
		t.MinLane = 4
	}
	return t
}
