package nn

// KeepAwake should be called with true at the beginning of a step, and with false at its end. In between, idle threads
// spin for longer instead of sleeping, which is faster on many cores. See [tensor.Engine.KeepAwake].
func (t *Trainer) KeepAwake(on bool) { t.opt.Eng.KeepAwake(on) }
