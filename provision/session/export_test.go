package session

const VerdictTTL = verdictTTL
