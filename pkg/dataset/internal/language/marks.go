package language

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// Tools mark the messages that have a loss with these keys:
//
//	weight            OpenAI, Mistral, ShareGPT, axolotl
//	train, training   axolotl, also on the parts of a content, and on the spans of train_detail
//	loss_weight       LLaMA-Factory
//	loss, loss_scale  ms-swift
//	step_loss_mask    slime
//	loss_mask         verl
//	masked            torchtune, where true means no loss
//
// An answer is trained whole or not at all, and no other message is. example.Unapplied lists the marks that ask for more.

// marks has the first key of an object that turns its loss off, that turns it on, and that has another value; or "".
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

// readMarks takes the marks of a message and of its parts, and returns the key that takes away its whole loss, or "".
func (e *example) readMarks(object fields, role string) (off string, _ error) {
	weight := object.scalar("weight")
	own := takeMarks(object)
	if text, isText := weight.(string); isText {
		return "", fmt.Errorf(`has the "weight" %q, which is a string; write the number 1, or 0 for an answer without a loss, without quotes`, wording.Clip(text))
	}
	if own.other == "weight" {
		return "", fmt.Errorf(`has the "weight" %v; expected 1, or 0 for an answer without a loss`, weight)
	}
	e.Novel = e.Novel || weight == true || weight == false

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

// marksOfAll returns the first marks of some objects, and whether there are objects and all are turned off.
func marksOfAll(objects []value) (first marks, off bool) {
	off = len(objects) > 0
	for _, object := range objects {
		m := takeMarks(objectOf(object))
		first = marks{cmp.Or(first.off, m.off), cmp.Or(first.on, m.on), cmp.Or(first.other, m.other)}
		off = off && m.off != ""
	}
	return first, off
}

// unapplyMarksOfRecord takes the marks that stand beside the messages. A list there may count messages, answers or tokens.
func (e *example) unapplyMarksOfRecord(object fields) {
	for _, key := range [...]string{"loss_mask", "step_loss_mask", "loss_weight", "loss_scale"} {
		if !isEmpty(object.take(key)) {
			e.unapply(key, " on the record")
		}
	}
}

// unapply adds a key to Unapplied, unless it is "".
func (e *example) unapply(key, where string) {
	if key != "" {
		e.Unapplied = append(e.Unapplied, strconv.Quote(key)+where)
	}
}

// masks reports whether a key of readMarks takes the loss from its answer under the rules of the example.
func (e *example) masks(key string) bool {
	if key == "" || key == "weight" {
		return key != ""
	}
	return e.revise(e.rules.MasksOfOtherTools(), fmt.Sprintf("answers that %q masks are trained", key))
}
