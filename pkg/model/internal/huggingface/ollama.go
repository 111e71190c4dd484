package huggingface

import (
	"maps"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/ollama"
)

// addModelfile adds an Ollama Modelfile, so that `ollama create` can import the folder. It does nothing unless the
// export is a full language model, as opposed to an adapter.
func (e *export) addModelfile() (err error) {
	data, ok := e.Job.Data.Options.(*dataset.Language)
	if !ok || e.entry.Output != pretrained.Tokens || e.Adapter {
		return nil
	}
	m := ollama.Model{Tokenizer: e.Fit.Tokenizers[0].Loaded, System: e.Fit.System, Arguments: tokenizer.JSON(e.Fit.TemplateArguments), EndTokens: e.EndTokens}
	if e.Fit.Chat {
		if m.Chat, err = data.FittedChat(m.Tokenizer, e.Fit); err != nil {
			return err
		}
	}
	var text string
	text, e.ollamaNote = ollama.Modelfile(m, ".")
	e.ollamaNote = strings.TrimPrefix(e.ollamaNote+"; for most models, Ollama converts this folder so that it tokenizes texts differently than in "+
		"training, so give Ollama a GGUF file instead (export --gguf, if the model's family supports it)", "; ")
	e.addText("Modelfile", text)
	e.respellRope()
	return nil
}

// respellRope rewrites rope_parameters in the configuration to the layout of transformers 4. Version 5 reads both
// layouts. Ollama reads only the old one, and would otherwise fall back to its default theta.
func (e *export) respellRope() {
	rope, _ := e.config["rope_parameters"].(object)
	if rope["rope_theta"] == nil || e.config["rope_scaling"] != nil {
		return
	}
	scaling := maps.Clone(rope)
	delete(scaling, "rope_theta")
	delete(e.config, "rope_parameters")
	if fraction := rope["partial_rotary_factor"]; fraction != nil {
		e.config["partial_rotary_factor"] = fraction
	}
	e.config["rope_theta"] = rope["rope_theta"]
	if len(scaling) > 0 && scaling["rope_type"] != "default" {
		e.config["rope_scaling"] = scaling
	}
}
