package nn

// KeepAwake marks the beginning and the end of a step, for speed on many cores: see [tensor.Engine.KeepAwake].
func (t *Trainer) KeepAwake(on bool) { t.opt.Eng.KeepAwake(on) }
