// Package throttle limits how many writes a second processes may make to a real disk. It needs Linux and root.
package throttle
