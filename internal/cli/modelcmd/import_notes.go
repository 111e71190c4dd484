package modelcmd

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// trainingNotes returns notes on how training the imported network may differ from training the original.
func trainingNotes(n *importer.Network) string {
	var b strings.Builder
	if len(n.Frozen) > 0 {
		fmt.Fprintf(&b, "note: the constants of %s are frozen; to train a layer, remove its lr_factor: 0\n", firstNames(n.Frozen))
	}
	for _, u := range n.Untied {
		fmt.Fprintf(&b, "warning: layers %s and %s share %q in the file but cannot be tied; training updates two separate copies\n", u.Layers[0], u.Layers[1], u.Tensor)
	}
	return b.String()
}

// exportNotes returns notes on what PyTorch's ONNX exporter has dropped from a module, such as dropout, and on how to
// avoid that.
func exportNotes(d importer.Differences) string {
	var notes []string
	if d.NoDropout {
		notes = append(notes, "note: the file has no dropout; if the module has some, an export for inference has removed it, and the job trains without it")
	}
	switch {
	case d.FoldedBatchNorm:
		notes = append(notes, "warning: the ONNX export has folded batch normalization into the weights, so the job trains without it, and the trained weights cannot be loaded into the PyTorch module")
	case d.GuessedNames:
		notes = append(notes, "note: the export has folded constants; some parameters are now fixed or named after their layers, and are no longer tied if they were")
	}
	if len(d.Missing) > 0 && !d.FoldedBatchNorm {
		notes = append(notes, fmt.Sprintf("warning: the imported weights lack %s from the module's state_dict; such tensors are tied to another name, unused, or were changed by the export", firstNames(d.Missing)))
	}
	if len(d.Extra) > 0 && !d.FoldedBatchNorm {
		notes = append(notes, fmt.Sprintf("warning: the imported weights include %s, which the module's state_dict lacks", firstNames(d.Extra)))
	}
	if len(d.Trained) > 0 {
		notes = append(notes, fmt.Sprintf("warning: the job trains %s, which the PyTorch module does not train; to prevent that, add a parameter group with lr_factor: 0", firstNames(d.Trained)))
	}
	if notes == nil {
		return ""
	}
	return strings.Join(notes, "\n") + "\n  to train a PyTorch module, use lockstep.torch.fit, or export it in training mode and unoptimized: see docs/reference/serving-and-export.md#files-from-pytorch\n"
}

// scalingNote explains how a job rescales a network's input data by default, and how to change that.
func scalingNote(in nn.Value) string {
	switch {
	case in.Tokens > 0:
		return "a job standardizes a numeric target; if the network predicts raw numbers, use " + remedy.Set("data.normalise_target", "none")
	case isImage(in):
		return "a job divides pixels by 255; if the network expects other numbers, set data.scale, data.mean and data.std"
	}
	return "a job standardizes the columns and the numeric target of a table; if the network works with raw numbers, use " + remedy.Set("data.normalise", "none") + " and " + remedy.Set("data.normalise_target", "none")
}

// firstNames joins the first few names with commas, and adds how many more there are.
func firstNames(names []string) string {
	const maxNames = 5
	list := strings.Join(names[:min(len(names), maxNames)], ", ")
	if len(names) > maxNames {
		list += fmt.Sprintf(" and %d more", len(names)-maxNames)
	}
	return list
}
