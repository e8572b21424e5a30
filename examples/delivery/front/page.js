exports.page = ({ cents }) => `Tea costs ${(cents / 100).toFixed(2)}\n`;
