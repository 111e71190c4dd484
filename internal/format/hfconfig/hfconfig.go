// Package hfconfig defines the key that lockstep adds to a pretrained model's config.json for its own use. The extended
// configuration is stored in the resolved job, which is the job with all defaults filled in.
package hfconfig

import "regexp"

// SkipsPadding is a configuration key that is true if position IDs skip a padding token inside a text. The RoBERTa,
// XLM-R and MPNet models of transformers behave that way. Jobs and models from releases up to 0.6 lack the key, and
// count every token.
const SkipsPadding = "positions_skip_padding"

// added matches the SkipsPadding entry in JSON text, with the comma before it. There always is such a comma, because
// keys are sorted and model_type comes earlier.
var added = regexp.MustCompile(`,\\?"` + SkipsPadding + `\\?":true`)

// Strip removes the SkipsPadding key from the JSON of a resolved job, which gives the text that release 0.6 would have
// written.
func Strip(job []byte) []byte { return added.ReplaceAll(job, nil) }
