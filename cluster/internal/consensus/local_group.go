package consensus

// BeforeThisDaemon is the start time of a group that this daemon found running.
const BeforeThisDaemon = 1
