// Package hfconfig names what lockstep adds, for its own use, to the config.json of a pretrained model in a resolved job.
package hfconfig

import "regexp"

// SkipsPadding is a key that is true if positions do not count a padding token within a text, as in the RoBERTa, XLM-R and
// MPNet of transformers. Jobs and models of releases up to 0.6 lack it, and count every token.
const SkipsPadding = "positions_skip_padding"

// Keys are sorted, so model_type and a comma come before this one.
var added = regexp.MustCompile(`,\\?"` + SkipsPadding + `\\?":true`)

// Strip returns the text of a resolved job without SkipsPadding, as release 0.6 wrote it.
func Strip(job []byte) []byte { return added.ReplaceAll(job, nil) }
