package huggingface

import (
	"encoding/json"
	"maps"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
)

const identityClass = "torch.nn.modules.linear.Identity"

// ThresholdsKey is the key under which the configuration of a multi-label classifier lists the decision threshold of
// each label.
const ThresholdsKey = "label_thresholds"

// addConfig builds the contents of config.json, which describes the architecture and the labels.
func (e *export) addConfig() error {
	c := withFloats("", object(e.entry.Config)).(object)
	for _, key := range []string{"_name_or_path", "auto_map", "num_labels", "_num_labels", "id2label", "label2id", "problem_type", "label_names", "label_descriptions",
		"sbert_ce_default_activation_function", "sentence_transformers", pretrained.SentenceConfig, pretrained.MultimodalKey, hfconfig.SkipsPadding, ThresholdsKey} {
		delete(c, key)
	}
	e.config = c
	var labels []string
	if e.hasHead() {
		labels = e.Head.Labels
		// Put the labels into a separate file. If config.json had them, transformers would add a randomly initialized
		// head.
		if e.pooling != "" {
			c = object{}
			e.addJSON(pretrained.DenseLabels, c)
		}
		c["problem_type"] = e.Head.Problem
		if e.Head.Thresholds != nil {
			c[ThresholdsKey] = e.Head.Thresholds
		}
	}
	if e.isTimm() {
		for _, section := range []any{c, c["pretrained_cfg"], c["model_args"]} {
			if section, ok := section.(object); ok {
				section["num_classes"] = len(labels)
			}
		}
		if labels != nil {
			c["label_names"] = labels
		}
		return nil
	}
	e.config["architectures"], e.config["dtype"], e.config["torch_dtype"] = []string{e.class()}, "float32", "float32"
	if labels != nil {
		names, ids := object{}, object{}
		for i, label := range labels {
			names[strconv.Itoa(i)], ids[label] = label, i
		}
		c["id2label"], c["label2id"] = names, ids
	}
	// Set the activation explicitly, because CrossEncoder would otherwise apply a sigmoid to a single output.
	if e.task == "ForSequenceClassification" && e.Head.Problem == Regression {
		c["sentence_transformers"] = object{"activation_fn": identityClass}
	}
	return nil
}

// class returns the name of the model's class in transformers.
func (e *export) class() string {
	switch {
	case e.task == "":
		return e.net.Class + "Model"
	case e.net.Class+e.task == "GPT2ForCausalLM":
		return "GPT2LMHeadModel"
	case e.task == "ForCausalLM":
		return strings.TrimSuffix(e.net.Class, "Text") + e.task
	}
	return e.net.Class + e.task
}

var floatKeys = regexp.MustCompile(`dropout|pdrop|_prob$|_eps|_theta$|_freq$|factor$|^beta_|^mscale|_range$|_rate$|_value$|softcapping$`)

// withFloats returns a copy of a JSON value in which rates and factors are always written with a decimal point. Go
// writes 8.0 as 8, which Python reads as an int, and transformers checks the types of these fields.
func withFloats(key string, value any) any {
	switch value := value.(type) {
	case object:
		copied := object{}
		for key, v := range value {
			copied[key] = withFloats(key, v)
		}
		return copied
	case float64:
		if value == math.Trunc(value) && floatKeys.MatchString(key) {
			return json.Number(strconv.FormatFloat(value, 'f', 1, 64))
		}
	}
	return value
}

// addModules adds the configuration of the sentence-transformers modules that follow the backbone: pooling, dense
// layers and normalization.
func (e *export) addModules() {
	var modules []object
	add := func(kind string) (path string) {
		i := strconv.Itoa(len(modules))
		if len(modules) > 0 || e.hasHead() && !e.Adapter { // With a head, the backbone has a subfolder too (see nestBackbone).
			path = i + "_" + kind
		}
		modules = append(modules, object{"idx": len(modules), "name": i, "path": path, "type": "sentence_transformers.models." + kind})
		return path
	}
	add("Transformer")
	pooling := object{"word_embedding_dimension": e.net.Width, "pooling_mode_mean_tokens": e.pooling == "mean",
		"pooling_mode_max_tokens": e.pooling == "max", "pooling_mode_cls_token": e.pooling == "first", "pooling_mode_lasttoken": e.pooling == "last"}
	if base, _ := e.entry.Config[pretrained.SentenceConfig].(object); base["include_prompt"] == false {
		pooling["include_prompt"] = false
	}
	e.addJSON(add("Pooling")+"/config.json", pooling)
	if e.hasHead() {
		e.addJSON(add("Dense")+"/config.json", object{"in_features": e.net.Width, "out_features": len(e.Head.Labels), "bias": true,
			"activation_function": identityClass})
	} else {
		base, _ := e.entry.Config[pretrained.SentenceConfig].(object)
		projections, _ := base[pretrained.DenseModules].([]any)
		for _, settings := range projections {
			e.addJSON(add("Dense")+"/config.json", settings)
		}
		if e.entry.Normalize {
			add("Normalize")
		}
	}
	e.addJSON("modules.json", modules)
}

// addSentenceConfig adds the sentence-transformers configuration. It keeps the base model's encoding settings, but uses
// the prompts that the model was trained with.
func (e *export) addSentenceConfig(prompt string) {
	settings, prompts := object{}, object{}
	if base, ok := e.entry.Config[pretrained.SentenceConfig].(object); ok {
		maps.Copy(settings, base)
	}
	if base, ok := settings["prompts"].(object); e.Prompts != nil {
		for name, text := range e.Prompts {
			if name != "default" && (text != "" || base[name] != nil) {
				prompts[name] = text
			}
		}
		prompt, settings["prompts"] = e.Prompts["default"], prompts
	} else if ok {
		maps.Copy(prompts, base)
	}
	delete(settings, "do_lower_case")
	delete(settings, pretrained.DenseModules)
	if name, _ := settings["default_prompt_name"].(string); prompts[name] != prompt {
		delete(settings, "default_prompt_name")
		if prompt != "" {
			prompts["default"], settings["prompts"], settings["default_prompt_name"] = prompt, prompts, "default"
		}
	}
	delete(settings, "include_prompt")
	if e.hasHead() { // truncate_dim would cut off outputs of the head.
		delete(settings, "truncate_dim")
	}
	if len(settings) > 0 {
		e.addJSON(pretrained.SentenceConfig, settings)
	}
}
