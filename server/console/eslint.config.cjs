// 'make lint' runs ESLint with these settings. NODE_PATH must lead to the two modules.
module.exports = [
  {
    files: ["web/*.js"],
    languageOptions: {globals: require("globals").browser},
    rules: require("@eslint/js").configs.recommended.rules,
  },
];
