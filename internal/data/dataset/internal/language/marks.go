package language

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
)

// A mark is a JSON key that controls whether a message contributes to the loss. Fine-tuning tools use these keys:
//
//	weight            OpenAI, Mistral, ShareGPT, axolotl
//	train, training   axolotl, also on the parts of a content, and on the spans of train_detail
//	loss_weight       LLaMA-Factory
//	loss, loss_scale  ms-swift
//	step_loss_mask    slime
//	loss_mask         verl
//	masked            torchtune, where true means no loss
//
// This package trains on an answer either fully or not at all, and never on other messages. Marks that ask for anything
// else are ignored, and are listed in example.Unapplied for a warning.

// marks summarizes the loss annotations of a JSON object. off is the first key that disables the loss, on is the first
// key that enables it, and other is the first key with any other value, such as 0.5. A field is "" if there is no such
// key.
type marks struct{ off, on, other string }

func takeMarks(object fields) (m marks) {
	for _, key := range [...]string{"weight", "train", "training", "loss_weight", "loss", "loss_scale", "step_loss_mask", "loss_mask", "masked"} {
		if !object.has(key) {
			continue
		}
		v := object.scalar(key)
		object.take(key)

		switch set := v == true || v == 1.0; {
		case !set && v != false && v != 0.0:
			m.other = cmp.Or(m.other, key)
		case set == (key == "masked"):
			m.off = cmp.Or(m.off, key)
		default:
			m.on = cmp.Or(m.on, key)
		}
	}
	return m
}

// readMarks consumes the loss annotations of a message and of its content parts. It returns the key that excludes the
// whole message from the loss, or "" if there is none. It adds unsupported annotations to e.Unapplied, and conflicting
// ones to e.Contradictions.
func (e *example) readMarks(object fields, role string) (off string, _ error) {
	weight := object.scalar("weight")
	own := takeMarks(object)
	if text, isText := weight.(string); isText {
		return "", fmt.Errorf(`"weight" must be a number, but it is the string %q; write 1 without quotes, or 0 to exclude the answer from the loss`, wording.Clip(text))
	}
	if own.other == "weight" {
		return "", fmt.Errorf(`"weight" is %v; expected 1, or 0 to exclude the answer from the loss`, weight)
	}
	e.Novel = e.Novel || weight == true || weight == false

	// Annotations may also be on spans of the text, or on the parts of the content. They exclude the message only if
	// they exclude all spans or all parts.
	detail := object.first("train_detail", "training_detail")
	spans, _ := listOf(object[detail])
	if len(spans) > 0 {
		object.take(detail)
	}
	var parts []value
	if content := object[object.first("content", "value")]; len(content) > 0 && content[0] == '[' && role != "tool" {
		parts, _ = listOf(content)
	}
	inParts, partsOff := marksOfAll(parts)
	_, spansOff := marksOfAll(spans)

	switch {
	case own.off != "":
		off = own.off
	case partsOff:
		off = inParts.off
	case spansOff:
		off = detail
	}

	// Record the annotations that cannot be honored, so that the user gets a warning.
	e.unapply(own.other, "")
	e.unapply(inParts.other, " on a part")
	if len(spans) > 0 && !spansOff {
		e.unapply(detail, "")
	}
	if role != "assistant" {
		e.unapply(cmp.Or(own.on, inParts.on), " on a message of the "+role)
		return "", nil
	}
	if off == "" {
		e.unapply(inParts.off, " on a part")
	} else {
		e.unapply(inParts.on, " on a part")
	}
	if off != "" && own.on != "" {
		e.Contradictions = append(e.Contradictions, fmt.Sprintf("%q against %q", off, own.on))
	}
	return off, nil
}

// marksOfAll combines the loss annotations of several JSON objects. It keeps the first key that disables the loss, the
// first that enables it, and the first with any other value. The boolean result is true if there is at least one object
// and every object disables its loss.
func marksOfAll(objects []value) (first marks, off bool) {
	off = len(objects) > 0
	for _, object := range objects {
		m := takeMarks(objectOf(object))
		first = marks{cmp.Or(first.off, m.off), cmp.Or(first.on, m.on), cmp.Or(first.other, m.other)}
		off = off && m.off != ""
	}
	return first, off
}

// unapplyMarksOfRecord consumes loss annotations at the top level of a record, and lists them as unsupported. They are
// ambiguous, because a list there could have one entry per message, per answer or per token.
func (e *example) unapplyMarksOfRecord(object fields) {
	for _, key := range [...]string{"loss_mask", "step_loss_mask", "loss_weight", "loss_scale"} {
		if !isEmpty(object.take(key)) {
			e.unapply(key, " on the record")
		}
	}
}

// unapply records that the loss annotation with the given JSON key is not supported. The second argument is a phrase
// that describes the key's location. An empty key is ignored.
func (e *example) unapply(key, where string) {
	if key != "" {
		e.Unapplied = append(e.Unapplied, strconv.Quote(key)+where)
	}
}

// masks reports whether an answer is really excluded from the loss, given the JSON key that asks for its exclusion. The
// key "weight" is always honored. Other keys, such as "train", are honored only since version 7 of data.rules.
func (e *example) masks(key string) bool {
	if key == "" || key == "weight" {
		return key != ""
	}
	return e.revise(e.rules.MasksOfOtherTools(), fmt.Sprintf("answers that are masked with %q still count in the loss", key))
}
