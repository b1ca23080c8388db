//go:build go1.23 && !go1.24

package shadow

// runtime._KindSpecialProfile
const profileMark = 3
