package archive

// phase is how far a Writer can rely on what it knows of the archive. The comment of Writer draws the changes.
type phase uint8

const (
	phaseUnloaded phase = iota // the newest state has to be read from the store
	phaseLoaded                // it is that of the store, but may be another log's
	phaseVerified              // it is a prefix of this log, or what this log was restored from

	// These are like the three above, but steps are lost. Nothing restores until a point and its marker follow.
	phaseBrokenUnloaded
	phaseBrokenLoaded
	phaseBrokenVerified
)

// isLoaded reports that the newest state is that of the store, so that a step can build on it.
func (p phase) isLoaded() bool {
	return p == phaseLoaded || p == phaseVerified || p == phaseBrokenLoaded || p == phaseBrokenVerified
}

// isVerified reports that the newest state has been compared with the log.
func (p phase) isVerified() bool {
	return p == phaseVerified || p == phaseBrokenVerified
}

func (p phase) isBroken() bool {
	return p == phaseBrokenUnloaded || p == phaseBrokenLoaded || p == phaseBrokenVerified
}

// loadBegan drops the comparison with the log, which says nothing of the state that is about to be read. A known loss
// stays until a load has found the steps whole.
func (p *phase) loadBegan() {
	switch *p {
	case phaseVerified:
		*p = phaseLoaded
	case phaseBrokenVerified:
		*p = phaseBrokenLoaded
	}
}

// loadedWhole follows a load that has read every step of the newest state.
func (p *phase) loadedWhole() { *p = phaseLoaded }

// loadMetLoss leaves the Writer unloaded, because it has yet to find out which objects are left.
func (p *phase) loadMetLoss() { *p = phaseBrokenUnloaded }

// loadedBroken follows loadMetLoss, once the objects that are left have been listed.
func (p *phase) loadedBroken() { *p = phaseBrokenLoaded }

// matchedLog follows a comparison that has found no divergence.
func (p *phase) matchedLog() {
	switch *p {
	case phaseLoaded:
		*p = phaseVerified
	case phaseBrokenLoaded:
		*p = phaseBrokenVerified
	}
}

// storeChanged has the archive loaded again before the next step is made.
func (p *phase) storeChanged() {
	switch *p {
	case phaseLoaded, phaseVerified:
		*p = phaseUnloaded
	case phaseBrokenLoaded, phaseBrokenVerified:
		*p = phaseBrokenUnloaded
	}
}

// lostStep follows an audit or a reread that has missed a step. Those begin only in phaseVerified, except for the audit
// within a load, which is in a broken phase already.
func (p *phase) lostStep() {
	if *p == phaseVerified {
		*p = phaseBrokenVerified
	}
}

// repaired follows the marker of a point that needs nothing that is lost.
func (p *phase) repaired() {
	if *p == phaseBrokenVerified {
		*p = phaseVerified
	}
}
