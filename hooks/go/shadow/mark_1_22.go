//go:build !go1.23

package shadow

// runtime._KindSpecialProfile
const profileMark = 2
